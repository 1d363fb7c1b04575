#include "daemon/flash/flash_report.h"
#include "base/log.h"
#include "node/flash/flash.h"

#include <string.h>

static void
trouble_log(enum flash_trouble what, int error)
{
    switch (what) {
    case FLASH_WRITE_FAILS:
        log_line(LOG_LEVEL_ERROR,
                 "flash: cannot write: %s; values are evicted from memory until writes work again",
                 strerror(error));
        break;
    case FLASH_READ_FAILS:
        log_line(LOG_LEVEL_ERROR, "flash: cannot read: %s; keys without a replica miss",
                 strerror(error));
        break;
    case FLASH_IS_DAMAGED:
        log_line(LOG_LEVEL_ERROR,
                 "flash: a value has a wrong checksum; keys without a replica miss");
        break;
    case FLASH_READ_IS_SLOW:
        log_line(LOG_LEVEL_WARNING, "flash: reads time out; keys on flash miss meanwhile");
        break;
    case FLASH_WRITE_IS_SLOW:
        log_line(
            LOG_LEVEL_WARNING,
            "flash: the device does not keep up with the writes; values are evicted from memory");
        break;
    case FLASH_TROUBLES:
        break;
    }
}

unsigned
flash_report(struct node *n, unsigned reported, usec_t now)
{
    if (n->flash == NULL) {
        return 0;
    }
    unsigned troubles = flash_troubles(n->flash, now);

    for (unsigned i = 0; i < FLASH_TROUBLES; i++) {
        if (troubles & ~reported & 1u << i) {
            trouble_log((enum flash_trouble)i, atomic_load(&n->flash->error[i]));
        }
    }
    if (troubles == 0 && reported != 0) {
        log_line(LOG_LEVEL_INFO, "flash: the device works again");
    }
    metric_set(&n->maintenance, M_FLASH_STATE, flash_state_of(troubles));
    return troubles != 0 ? troubles | reported : 0;
}
