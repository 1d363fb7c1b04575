/*
 * demo_ports.h - gives each node of `magpiectl demo` its own HTTP port and Redis port.
 *
 * --http and --resp-port among magpied's arguments apply to the first node; each further node uses
 * the next port.  Values without a port to count from ("no", 0, errors) reach magpied unchanged.
 * Tested in t/system/shell.py.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

struct demo_ports {
    const char *http;            /* the first node's value */
    const char *resp;            /* NULL if not given */
    bool        is_http_default; /* true if a busy port turns HTTP off and is no error */
    char        free_http[24];   /* the default: the first free port from 8080 */
};

struct demo_ports_options {
    char http[300];
    char resp[64]; /* empty if there is no Redis port */
};

/* Reads magpied's arguments.  Stores pointers into argv; it must outlive p. */
void demo_ports_init(struct demo_ports *p, int argc, char **argv);
/* Writes the options of a node that is about to start; index counts from 0. */
void demo_ports_write(const struct demo_ports *p, unsigned index, struct demo_ports_options *ret);
/* Chooses the gateway's ports: the next free ones below those of the first node, from 1024.  A port
 * is 0 if there is none. */
void demo_ports_choose_gateway(const struct demo_ports *p, uint16_t first_port, uint16_t *ret_port,
                               uint16_t *ret_resp_port);
/* Prints the address of the dashboard and the Redis ports. */
void demo_ports_print(const struct demo_ports *p, unsigned node_count);
