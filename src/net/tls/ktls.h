/*
 * ktls.h - has the kernel seal what a TCP connection sends under TLS 1.3.
 *
 * Whoever shook hands keeps what is received, and tells the kernel the traffic secret of the other
 * direction (RFC 8446 7.1).  The kernel needs its module "tls" for that (its documentation:
 * networking/tls); OpenSSL need not know of it, and Debian's does not.
 *
 * Any thread.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#define KTLS_KEY_MAX 32
#define KTLS_IV      12

/* What one direction is sealed with. */
struct ktls_keys {
    uint16_t cipher; /* its IANA number; only AES-GCM */
    size_t   key_len;
    uint8_t  key[KTLS_KEY_MAX];
    uint8_t  iv[KTLS_IV];
};

/* True if this kernel does it.  Asking loads the module if the process has CAP_NET_ADMIN. */
bool ktls_is_there(void);
/* Makes them of a traffic secret (RFC 8446 7.3).  False: the kernel is not to have this cipher, or
 * the secret is not one of it. */
MUST_CHECK bool ktls_derive(uint16_t cipher, struct slice secret,
                            struct ktls_keys *ret);
/* What is sent from now on becomes records, the first of which follows so many under these keys.
 * False: it does not, and the connection is as it was. */
MUST_CHECK bool ktls_begin(int fd, const struct ktls_keys *keys, uint64_t records);
/* As sendmsg(): bytes of plain text. */
ssize_t ktls_send(int fd, struct iovec *iov, int count);
/*
 * True if the socket may be closed: what was sent has left, or will.  The kernel takes a record
 * that TCP has no room for, and drops it with the socket; wait until there is room, then.
 */
bool ktls_is_sent(int fd);
/* Says that nothing more comes (the alert close_notify), if there is room for it. */
void ktls_end(int fd);
