#include "daemon/os/startup_warnings.h"
#include "base/clock.h"
#include "base/log.h"
#include "settings/settings.h"

#include <ctype.h>

#define HOUR      3600 /* seconds */
#define DAY       (24 * HOUR)
#define DAYS_LEFT 30 /* warning period; at most a third of the certificate's lifetime */

extern char **environ;

/* Shows no value: the variable may belong to another program. */
static void
variable_warn(const char *variable, const struct setting *row)
{
    char name[64] = "";

    for (size_t i = 0; row->name[i] != '\0' && i + 1 < sizeof name; i++) {
        name[i] = (char)toupper((unsigned char)row->name[i]);
    }
    log_line(LOG_LEVEL_WARNING, "warning: variable %.*s is ignored; did you mean MAGPIE_%s?",
             (int)strcspn(variable, "="), variable, name);
}

void
startup_warnings_of_settings(const struct settings *s)
{
    const char *text;

    for (unsigned i = 0; (text = settings_warning(s, i)) != NULL; i++) {
        log_line(LOG_LEVEL_WARNING, "warning: %s", text);
    }
    for (char **at = environ; *at != NULL; at++) {
        const struct setting *row = settings_hint_variable(s, *at);

        if (row != NULL) {
            variable_warn(*at, row);
        }
    }
}

void
startup_warnings_of_memory(const struct err_detail *why)
{
    log_line(LOG_LEVEL_WARNING, "warning: %s; the kernel may kill a process when the cache fills",
             why->text);
}

void
startup_warnings_of_certificate(const char *setting, struct cert_chain_entry life)
{
    int64_t left = life.ends - clock_wall() / USEC_PER_SEC;
    int64_t enough = (life.ends - life.begins) / 3;

    enough = enough < DAYS_LEFT * DAY ? enough : DAYS_LEFT * DAY;
    if (life.ends != 0 && left <= 0) {
        log_line(LOG_LEVEL_WARNING,
                 "warning: %s: certificate expired %lld days ago; clients that verify it cannot "
                 "connect", setting, (long long)(-left / DAY));
    } else if (life.ends != 0 && left <= enough) {
        log_line(LOG_LEVEL_WARNING, "warning: %s: certificate expires in %lld %s", setting,
                 (long long)(left / (left < 2 * DAY ? HOUR : DAY)),
                 left < 2 * DAY ? "hours" : "days");
    }
}
