/* Certificates that are read again: when that is worth it, and what stays in force. */
#include "daemon/client/client_certs.h"
#include "authority.h"
#include "base/clock.h"
#include "node/core/node.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static struct node node;
static struct settings settings;
static struct client_certs *certs;
static struct authority *authority;

/* Puts another certificate in place. */
static void
put(const char *name)
{
    struct authority_wish wish = { .name = name, .days = 1 };
    char fresh[sizeof settings.tls.tls_cert + 8];

    snprintf(fresh, sizeof fresh, "%s.new", settings.tls.tls_cert);
    authority_issue(authority, &wish, fresh);
    cr_assert(zero(int, rename(fresh, settings.tls.tls_cert)));
}

static void
setup(void)
{
    struct err_detail d = { "" };
    int fd;

    settings_defaults(&settings);
    settings.tls.tls = true;
    strcpy(settings.tls.tls_cert, "/tmp/magpie-certs-XXXXXX");
    fd = mkstemp(settings.tls.tls_cert);
    cr_assert(ge(int, fd, 0));
    close(fd);
    authority = authority_new("authority");
    put("one");
    node.settings = &settings;
    cr_assert(eq(int, client_certs_open(&node, &certs, &d), ERR_OK), "%s", d.text);
}

static void
teardown(void)
{
    unlink(settings.tls.tls_cert);
    client_certs_close(certs);
    authority_free(authority);
}

TestSuite(client_certs, .init = setup, .fini = teardown, .timeout = 120);

/* How many days the certificate is good for, as monitoring sees it. */
static int64_t
days_left(void)
{
    int64_t ends = metric_get(&node.shared, M_TLS_CERT_END);

    return (ends - clock_now() / USEC_PER_SEC + 43200) / 86400;
}

Test(client_certs, expiry_is_a_metric)
{
    struct authority_wish wish = { .name = "long", .days = 700 };
    struct err_detail d = { "" };

    cr_expect(eq(i64, days_left(), 1));
    authority_issue(authority, &wish, settings.tls.tls_cert);
    cr_expect(zero(int, node.certs.refresh(node.certs.arg, &d)));
    cr_expect(eq(i64, days_left(), 700));
}

/* What the next connection gets; only to be compared. */
static const struct tls_context *
shown(void)
{
    struct tls_context *c = client_certs_context(certs, LISTEN_ADDR_TLS_UNSAID);

    tls_context_free(c);
    return c;
}

/* Repeated refresh requests cost nothing and end no session. */
Test(client_certs, the_same_files_are_not_read_again)
{
    const struct tls_context *first = shown();
    struct err_detail d = { "" };

    for (int i = 0; i < 3; i++) {
        cr_expect(zero(int, node.certs.refresh(node.certs.arg, &d)));
        cr_expect(eq(ptr, (void *)(uintptr_t)shown(), (void *)(uintptr_t)first));
    }
    put("two");
    cr_expect(zero(int, node.certs.refresh(node.certs.arg, &d)));
    cr_expect(ne(ptr, (void *)(uintptr_t)shown(), (void *)(uintptr_t)first));
}

/* ... but an operator's reload always reads them, because it may be meant to renew session keys. */
Test(client_certs, a_reload_reads_them)
{
    const struct tls_context *first = shown();

    cr_expect(client_certs_reload(certs, true, NULL) == ERR_OK);
    cr_expect(ne(ptr, (void *)(uintptr_t)shown(), (void *)(uintptr_t)first));
}

/* The error is reported each time until it is fixed; the old certificates stay in use. */
Test(client_certs, unusable_files_are_refused)
{
    const struct tls_context *first = shown();
    struct err_detail d = { "" };

    cr_assert(zero(int, truncate(settings.tls.tls_cert, 10)));
    for (int i = 0; i < 2; i++) {
        d.text[0] = '\0';
        cr_expect(ne(int, node.certs.refresh(node.certs.arg, &d), ERR_OK));
        cr_expect(lt(sz, 0, strlen(d.text)));
        cr_expect(eq(ptr, (void *)(uintptr_t)shown(), (void *)(uintptr_t)first));
    }
    put("three");
    cr_expect(zero(int, node.certs.refresh(node.certs.arg, &d)));
    cr_expect(ne(ptr, (void *)(uintptr_t)shown(), (void *)(uintptr_t)first));
}
