#include "daemon/region/region_dial.h"
#include "base/panic.h"
#include "daemon/os/thread.h"
#include "net/client/text_client.h"
#include "proto/login_request.h"
#include "settings/region_list.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#define STEP_TIMEOUT (3 * USEC_PER_SEC)
#define NO_TLS       "notls:"

struct region_dial {
    pthread_t thread;
    char address[REGION_LIST_ADDRESS_MAX + 1];
    char ca[SETTINGS_TEXT_MAX], password_file[SETTINGS_TEXT_MAX];
    struct channel channel;
    err_t error;
    struct err_detail why;
    _Atomic bool has_ended;
};

static err_t
dial_run(struct region_dial *dial)
{
    bool is_plain = strncmp(dial->address, NO_TLS, strlen(NO_TLS)) == 0;
    const char *address = dial->address + (is_plain ? strlen(NO_TLS) : 0);
    struct connector_options options = { .tls = !is_plain,
                                         .ca = is_plain ? NULL : settings_said(dial->ca),
                                         .password_file = settings_said(dial->password_file) };
    struct connector way;

    options.user = options.password_file != NULL ? REGION_LOGIN : NULL;
    if (connector_open(&options, login_request_text, &way, &dial->why)) {
        return ERR_DENIED;
    }
    err_t e = connector_connect(&way, address, TEXT_CLIENT_PORT, STEP_TIMEOUT, &dial->channel,
                                &dial->why);

    connector_close(&way);
    return e == ERR_IO && strstr(dial->why.text, "certificate") != NULL ? ERR_DENIED : e;
}

static void *
dial_main(void *arg)
{
    struct region_dial *dial = arg;

    thread_begin("mp-region-dial");
    dial->error = dial_run(dial);
    atomic_store(&dial->has_ended, true);
    panic_thread_stop();
    return NULL;
}

struct region_dial *
region_dial_start(const struct settings *s, const char *address)
{
    struct region_dial *dial = calloc(1, sizeof *dial);

    if (dial == NULL) {
        return NULL;
    }
    dial->channel = channel_of(-1);
    snprintf(dial->address, sizeof dial->address, "%s", address);
    (void)settings_text(s, SETTING_region_ca, dial->ca);
    (void)settings_text(s, SETTING_region_password_file, dial->password_file);
    if (!thread_start(&dial->thread, dial_main, dial)) {
        free(dial);
        return NULL;
    }
    return dial;
}

bool
region_dial_has_ended(const struct region_dial *dial)
{
    return atomic_load(&dial->has_ended);
}

struct channel
region_dial_take(struct region_dial *dial, struct region_conn *c)
{
    /* After a crash, the kernel must not deliver changes behind the comparison's back. */
    const struct linger none = { .l_onoff = 1, .l_linger = 0 };
    struct channel channel = dial->channel;

    dial->channel = channel_of(-1);
    c->state = dial->error ? REGION_CONN_FAILED : REGION_CONN_OPEN;
    c->is_refusal = dial->error == ERR_DENIED || dial->error == ERR_INVALID;
    snprintf(c->reason, sizeof c->reason, "%.*s", (int)sizeof c->reason - 1, dial->why.text);
    if (!dial->error) {
        (void)fcntl(channel.fd, F_SETFL, O_NONBLOCK);
        (void)setsockopt(channel.fd, SOL_SOCKET, SO_LINGER, &none, sizeof none);
    }
    return channel;
}

void
region_dial_free(struct region_dial *dial)
{
    if (dial != NULL) {
        pthread_join(dial->thread, NULL);
        channel_close(&dial->channel);
        free(dial);
    }
}
