#include "ctl/cli/server_choice.h"
#include "ctl/cli/server_request.h"
#include "proto/login_request.h"

#define TIMEOUT     5 /* seconds */
#define TIMEOUT_MAX 3600

/* Sets up the connectors for the server at address, and for servers outside the profile. */
static err_t
connectors_open(struct subcommand_call *c, const char *address, struct err_detail *d)
{
    const struct subcommand_session *s = c->session;
    bool is_in_profile = profile_has_server(&c->profile, address);
    struct connector_options o = c->way;

    if ((c->given & SUBCOMMAND_WAY) == 0 && s->way) {
        c->outsider = *s->outsider;
        c->link.way = is_in_profile ? s->way : &c->outsider;
        return ERR_OK;
    }
    o.tls = (c->given & SUBCOMMAND_TLS) != 0;
    o.insecure = (c->given & SUBCOMMAND_INSECURE) != 0;
    if (is_in_profile) {
        profile_complete(&c->profile, &o);
    }
    err_t e = connector_open(&o, login_request_text, &c->opened, d);

    /* The outsider borrows only the parts that the options have asked for. */
    c->link.way = &c->opened;
    c->outsider = c->opened;
    if ((c->given & SUBCOMMAND_TLS) == 0) {
        c->outsider.tls = NULL;
    }
    if (!c->way.user || o.password_file != c->way.password_file) {
        c->outsider.hello.len = 0;
    }
    return e;
}

/* Connects to the link's server, or else to the first other server of the profile that answers.
 * If none does, the link and the error are those of the first attempt. */
static err_t
any_server_connect(struct subcommand_call *c, struct err_detail *d)
{
    const char *first = c->link.address, *next;
    err_t e = text_client_reopen(&c->link, d);

    if (!e || e == ERR_DENIED) { /* the other servers would refuse the login too */
        return e;
    }
    for (size_t i = 0; (next = profile_server(&c->profile, i)); i++) {
        c->link.address = next;
        if (strcmp(next, first) != 0 && !text_client_reopen(&c->link, NULL)) {
            fprintf(stderr, "magpiectl: %s; using %s\n", d->text, next);
            return ERR_OK;
        }
    }
    c->link.address = first;
    return e;
}

/* True if the link goes to the profile's first server, and that is on this machine. */
static bool
link_is_to_own_node(const struct subcommand_call *c)
{
    const char *address = c->link.address;
    struct slice host = slice_of(address, strcspn(address, ":"));
    bool is_local =
        strchr(address, '/') || slice_is(host, "127.0.0.1") || slice_is(host, "localhost");

    return is_local && strcmp(address, profile_server(&c->profile, 0)) == 0;
}

static err_t
link_connect(struct subcommand_call *c, enum subcommand_use use, struct err_detail *d)
{
    bool has_others = c->server_is_from_profile && c->profile.servers.count > 1;

    if (use == USE_NAMED_NODE && c->server_is_from_profile && !link_is_to_own_node(c)) {
        return err_set(d, ERR_INVALID, "name the node with -s, as in -s %s", c->link.address);
    }
    if (use == USE_ANY_NODE && has_others) {
        return any_server_connect(c, d);
    }
    if (use == USE_LATER && has_others) {
        (void)any_server_connect(c, d); /* the verb connects again, and reports an error then */
        text_client_close(&c->link);
    }
    if (use == USE_LATER || use == USE_LATER_ONE || use == USE_NO_PROFILE) {
        return ERR_OK;
    }
    return text_client_reopen(&c->link, d);
}

err_t
server_choice_open(struct subcommand_call *c, enum subcommand_use use, struct err_detail *d)
{
    const struct subcommand_session *s = c->session;
    const char *address = c->server ? c->server : s->place;
    const char *timeout = c->timeout ? c->timeout : s->timeout;
    bool is_named = c->server || (s->place && !s->place_is_from_profile);
    uint32_t seconds;
    err_t e = server_request_number(timeout, "timeout", 1, TIMEOUT_MAX, TIMEOUT, &seconds, d);

    if (!e && use != USE_NO_PROFILE && !s->demo) {
        e = profile_read(&c->profile, d);
    }
    if (e) {
        return e;
    }
    c->server_is_from_profile = !is_named && c->profile.servers.count > 0;
    if (!address) {
        address = c->server_is_from_profile ? profile_server(&c->profile, 0) : SUBCOMMAND_PLACE;
    }
    c->link = (struct text_client){ .address = address, .timeout = seconds * USEC_PER_SEC };
    e = connectors_open(c, address, d);
    if (e) {
        return e;
    }
    e = link_connect(c, use, d);
    c->members = connector_for_members(c->link.way, c->link.address);
    return (c->given & SUBCOMMAND_WAIT) != 0 ? ERR_OK : e; /* with --wait, the verb reconnects */
}

void
server_choice_close(struct subcommand_call *c)
{
    text_client_close(&c->link);
    connector_close(&c->opened);
    profile_free(&c->profile);
}
