#include "daemon/peer/cluster_sockets.h"
#include "settings/settings.h"

#include <criterion/criterion.h>

Test(cluster_sockets, taken_default_port_is_an_error_unless_the_kernel_chose_the_client_port)
{
    static struct settings s = { .net = { .listen = "127.0.0.1", .backlog = 1 } };
    static struct cluster_sockets other;
    static struct cluster_sockets own;
    struct err_detail d;

    s.cluster.cluster_port = -1;
    cr_assert(cluster_sockets_open(&other, &s, 0, &d) == ERR_OK, "%s", d.text);
    unsigned client_port = other.port - SETTINGS_CLUSTER_OFFSET;

    s.cluster.cluster_port = 0;
    s.net.port = client_port;
    cr_expect(cluster_sockets_open(&own, &s, client_port, &d) == ERR_INUSE);
    s.net.port = -1;
    cr_expect(cluster_sockets_open(&own, &s, client_port, &d) == ERR_OK, "%s", d.text);
    cluster_sockets_close(&own);
    cluster_sockets_close(&other);
}
