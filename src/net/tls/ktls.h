/*
 * ktls.h - offloads TLS 1.3 encryption of outgoing data to the kernel (kTLS).
 *
 * OpenSSL still does the handshake and decrypts input.  The kernel's keys come from the sending
 * traffic secret (RFC 8446 7.1).  Needs the kernel module "tls" (kernel documentation:
 * networking/tls), but no kTLS support in OpenSSL, which Debian's build lacks.  Any thread.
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

/* Traffic keys of one direction. */
struct ktls_keys {
    uint16_t cipher; /* its IANA number; only AES-GCM */
    size_t   key_len;
    uint8_t  key[KTLS_KEY_MAX];
    uint8_t  iv[KTLS_IV];
};

/* True if the kernel supports kTLS.  Loads the module if the process has CAP_NET_ADMIN. */
bool ktls_is_there(void);
/* Derives the keys from a traffic secret (RFC 8446 7.3).  False if the cipher is unsupported or
 * the secret does not match it. */
MUST_CHECK bool ktls_derive(uint16_t cipher, struct slice secret,
                            struct ktls_keys *ret);
/* Enables kTLS for sending.  records is the next record sequence number.  False on failure; the
 * connection is unchanged. */
MUST_CHECK bool ktls_begin(int fd, const struct ktls_keys *keys, uint64_t records);
/* As sendmsg(); counts plaintext bytes. */
ssize_t ktls_send(int fd, struct iovec *iov, int count);
/* True if closing loses no data.  Else wait until writable: the kernel may hold a record that
 * TCP had no room for, and close() would drop it. */
bool ktls_is_sent(int fd);
/* Sends close_notify if the socket has room. */
void ktls_end(int fd);
