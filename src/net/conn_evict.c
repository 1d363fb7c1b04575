#include "net/conn_evict.h"
#include <string.h>

unsigned
conn_evict_choose(const struct conn_evict_slot *s, unsigned count)
{
    unsigned found = count, most = 0;

    for (unsigned i = 0; i < count; i++) {
        unsigned places = 0;

        for (unsigned j = 0; j < count && s[i].since != 0; j++) {
            places += memcmp(s[i].ip, s[j].ip, sizeof s[i].ip) == 0;
        }
        if (places > most || (places > 0 && places == most && s[i].since < s[found].since)) {
            most = places;
            found = i;
        }
    }
    return found;
}
