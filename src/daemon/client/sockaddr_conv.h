/*
 * sockaddr_conv.h - converts socket addresses to struct conn_addr.
 *
 * Tested in t/system/stats.py.
 */
#pragma once
#include "node/core/conn_table.h"
#include <sys/socket.h>

/* Returns a TCP address, which UDP callers must adjust; CONN_NONE unless IPv4 or IPv6.  Any
 * thread. */
struct conn_addr sockaddr_conv_of(const struct sockaddr_storage *sa);
/* The same for the local address of a socket. */
struct conn_addr sockaddr_conv_local(int fd);
