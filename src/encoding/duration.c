#include "encoding/duration.h"

#include <stdio.h>

const char *
duration_of_seconds(double seconds, char out[DURATION_MAX])
{
    unsigned long long s = seconds > 0 && seconds < 1e15 ? (unsigned long long)seconds : 0;

    if (s < 60) {
        snprintf(out, DURATION_MAX, "%llu s", s);
    } else if (s < 3600) {
        snprintf(out, DURATION_MAX, "%llu m %02llu s", s / 60, s % 60);
    } else if (s < 86400) {
        snprintf(out, DURATION_MAX, "%llu h %02llu m", s / 3600, s / 60 % 60);
    } else {
        snprintf(out, DURATION_MAX, "%llu d %02llu h", s / 86400, s / 3600 % 24);
    }
    return out;
}
