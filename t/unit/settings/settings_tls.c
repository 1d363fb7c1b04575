/* Tests unprotected listeners beside protected ones, and settings that are probably mistakes. */
#include "settings/settings.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

static struct settings settings;

/* Lines of a file, separated by blanks. */
static void
take(const char *lines)
{
    struct err_detail d = { "" };

    settings_defaults(&settings);
    while (*lines != '\0') {
        size_t len = strcspn(lines, " ");

        cr_assert(eq(int, settings_parse_line(&settings, slice_of(lines, len), &d), ERR_OK), "%s",
                  d.text);
        lines += len + strspn(lines + len, " ");
    }
}

/* If client certificates are required, no listener may bypass them. */
Test(settings_tls, unsafe_tls_combinations_are_refused)
{
    static const struct {
        const char *lines;
        const char *why; /* NULL: it is fine */
    } row[] = {
        { "tls=yes", "tls_cert" },
        { "listen=btls:10.0.0.1", "tls_cert" },
        { "http=btls:10.0.0.1:80", "tls_cert" },
        { "tls=yes tls_cert=a", NULL },
        { "tls=yes tls_cert=a tls_verify=2", "tls_ca" },
        { "listen=mtls:10.0.0.1 tls_cert=a tls_ca=b", NULL },
        { "listen=mtls:10.0.0.1 tls_cert=a tls_ca=b http=*:8080", "http" },
        { "listen=mtls:10.0.0.1 tls_cert=a tls_ca=b http=btls:10.0.0.1:8080", "http" },
        { "listen=mtls:10.0.0.1 tls_cert=a tls_ca=b http=mtls:10.0.0.1:8080", NULL },
        { "listen=mtls:10.0.0.1 tls_cert=a tls_ca=b http=127.0.0.2:8080", NULL },
        { "listen=mtls:10.0.0.1 tls_cert=a tls_ca=b http=[::1]:8080", NULL },
        { "listen=mtls:10.0.0.1 tls_cert=a tls_ca=b http=*:8080 http_token=t", NULL },
        { "listen=mtls:10.0.0.1 tls_cert=a tls_ca=b http=*:8080 auth_file=u", NULL },
        { "tls=yes tls_verify=2 tls_cert=a tls_ca=b http=*:8080", NULL },
        { "tls=yes tls_verify=2 tls_cert=a tls_ca=b http=notls:*:8080", "http" },
        { "tls=yes tls_verify=1 tls_cert=a tls_ca=b http=notls:*:8080", NULL },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct err_detail d = { "" };
        err_t e;

        take(row[i].lines);
        e = settings_check(&settings, &d);
        cr_expect(eq(int, e == ERR_OK, row[i].why == NULL), "%s: %s", row[i].lines, d.text);
        cr_expect(row[i].why == NULL || strstr(d.text, row[i].why) == d.text, "%s: %s",
                  row[i].lines, d.text);
    }
}

/* Each is about one thing. */
Test(settings_tls, risky_settings_cause_warnings)
{
    static const struct {
        const char *lines;
        const char *text; /* prefix of the warning; NULL: none */
    } row[] = {
        { "", NULL },
        { "udp_port=11211", NULL },
        { "port=0 http=no", "port: -p 0" },
        { "listen=mtls:10.0.0.1 tls_cert=a", "tls_ca (-o ssl_ca_cert): not set" },
        { "listen=mtls:10.0.0.1 tls_cert=a tls_ca=b udp_port=11211", "udp_port (-U): UDP would" },
        { "udp_port=11211 tls=yes tls_cert=a", "TLS does not protect UDP" },
        { "tls=yes tls_cert=a", NULL },
        { "listen=btls:10.0.0.1 tls_cert=a", NULL },
        { "http=btls:10.0.0.1:80 tls_cert=a", NULL },
        { "tls_cert=a", "tls_cert has no effect" },
        { "tls=yes tls_cert=a tls_ca=b tls_verify=1", NULL },
        { "http=mtls:10.0.0.1:80 tls_cert=a tls_ca=b", NULL },
        { "tls=yes tls_cert=a tls_ca=b", "tls_ca and tls_verify have no effect" },
        { "tls_verify=2", "tls_ca and tls_verify have no effect" },
        { "http=*:8080", NULL },
        { "http_token=t", NULL },
        { "http=*:8080 http_token=t", "http: passwords and tokens" },
        { "http=10.0.0.1:8080 auth_file=u", "http: passwords and tokens" },
        { "http=btls:10.0.0.1:8080 auth_file=u tls_cert=a", NULL },
        { "join=10.0.0.1", NULL },
        { "listen=127.0.0.1", NULL },
        { "listen=127.0.0.1,::1 join=10.0.0.1", "listen: loopback only" },
        { "listen=127.0.0.1 join=127.0.0.1,seeds.example.org", "listen: loopback only" },
        { "listen=127.0.0.1 join=10.0.0.1 weight=0", NULL }, /* no node dials a gateway */
        { "listen=127.0.0.1,10.0.0.2 join=10.0.0.1", NULL },
        { "listen=127.0.0.1 join=127.0.0.1:11211,localhost:11212,file:seeds", NULL },
        { "weight=0", "weight=0 without join" },
        { "weight=0 cluster=yes", NULL },
        { "join=a udp_port=11211", "udp_port (-U) in a cluster" },
        { "memory_file=f", NULL },
        { "join=a memory_file=f", "memory_file (-e) does not survive" },
        { "join=a gossip_profile=wan", "gossip_profile=wan: commands time out" },
        { "join=a gossip_profile=wan peer_timeout=5s", NULL },
        { "hot_lru_pct=20", "hot_lru_pct: new items" },
        { "hot_lru_pct=40", NULL },
        { "cluster_keys=k", "cluster_keys has no effect" },
        { "cluster=yes cluster_keys=k", NULL },
        { "cluster=yes cluster_keys=k auth_file=u", NULL },
        { "cluster=yes auth_file=u", "cluster_keys is not set" },
        { "join=a weight=0 tls=yes tls_cert=a", "cluster_keys is not set" },
        { "cluster=yes cluster_encrypt=accept", NULL }, /* no keys: that is said elsewhere */
        { "cluster=yes cluster_keys=k cluster_encrypt=accept", "cluster_encrypt=accept" },
        { "join=a cluster_keys=k cluster_encrypt=prefer", "cluster_encrypt=prefer" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        const char *said;

        take(row[i].lines);
        said = settings_warning(&settings, 0);
        cr_expect(eq(int, said == NULL, row[i].text == NULL), "%s: %s", row[i].lines,
                  said != NULL ? said : "nothing");
        if (said != NULL && row[i].text != NULL) {
            cr_expect(strstr(said, row[i].text) == said, "%s: %s", row[i].lines, said);
            cr_expect(zero(ptr, (void *)(uintptr_t)settings_warning(&settings, 1)), "%s",
                      row[i].lines);
        }
    }
}
