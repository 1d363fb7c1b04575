#define _GNU_SOURCE /* mempcpy() */
#include "net/tls/ktls.h"

#include <endian.h>
#include <errno.h>
#include <linux/tls.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#ifndef SOL_TLS
#define SOL_TLS 282
#endif

#define TLS_AES_128_GCM_SHA256 0x1301
#define TLS_AES_256_GCM_SHA384 0x1302
#define RECORD_ALERT           21

static const char module[] = "tls";

bool
ktls_is_there(void)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    /* The module rejects an unconnected socket, so ENOTCONN proves that it is loaded. */
    bool there = fd >= 0 && (setsockopt(fd, IPPROTO_TCP, TCP_ULP, module, sizeof module) == 0 ||
                             errno == ENOTCONN);

    if (fd >= 0) {
        (void)close(fd);
    }
    return there;
}

/* HKDF-Expand-Label(secret, label, "", len), RFC 8446 7.1; no more than one block of the hash. */
static bool
expand(const EVP_MD *md, struct slice secret, const char *label, uint8_t *ret, size_t len)
{
    uint8_t info[32] = { 0, (uint8_t)len }, block[EVP_MAX_MD_SIZE];
    size_t name = strlen(label), size = 3 + name + 2; /* no context, and the block's number */
    bool done;

    info[2] = (uint8_t)name;
    memcpy(info + 3, label, name);
    info[size - 1] = 1;
    done = HMAC(md, secret.ptr, (int)secret.len, info, size, block, NULL) != NULL;
    memcpy(ret, block, len);
    OPENSSL_cleanse(block, sizeof block);
    return done;
}

bool
ktls_derive(uint16_t cipher, struct slice secret, struct ktls_keys *ret)
{
    const EVP_MD *md = cipher == TLS_AES_128_GCM_SHA256   ? EVP_sha256()
                       : cipher == TLS_AES_256_GCM_SHA384 ? EVP_sha384()
                                                          : NULL;

    if (md == NULL || secret.len != (size_t)EVP_MD_get_size(md)) {
        return false;
    }
    ret->cipher = cipher;
    ret->key_len = cipher == TLS_AES_128_GCM_SHA256 ? TLS_CIPHER_AES_GCM_128_KEY_SIZE
                                                    : TLS_CIPHER_AES_GCM_256_KEY_SIZE;
    return expand(md, secret, "tls13 key", ret->key, ret->key_len) &&
           expand(md, secret, "tls13 iv", ret->iv, sizeof ret->iv);
}

/* Bytes of struct tls12_crypto_info_aes_gcm_*, which differ in the key's length alone. */
#define INFO_MAX sizeof(struct tls12_crypto_info_aes_gcm_256)
#define SALT     TLS_CIPHER_AES_GCM_256_SALT_SIZE /* the IV's first part, as in TLS 1.2 */

bool
ktls_begin(int fd, const struct ktls_keys *keys, uint64_t records)
{
    const struct tls_crypto_info head = {
        .version = TLS_1_3_VERSION,
        .cipher_type = keys->cipher == TLS_AES_128_GCM_SHA256 ? TLS_CIPHER_AES_GCM_128
                                                              : TLS_CIPHER_AES_GCM_256,
    };
    const uint64_t next = htobe64(records);
    uint8_t info[INFO_MAX], *to = info;
    bool done;

    to = mempcpy(to, &head, sizeof head);
    to = mempcpy(to, keys->iv + SALT, sizeof keys->iv - SALT);
    to = mempcpy(to, keys->key, keys->key_len);
    to = mempcpy(to, keys->iv, SALT);
    to = mempcpy(to, &next, sizeof next);
    done = setsockopt(fd, IPPROTO_TCP, TCP_ULP, module, sizeof module) == 0 &&
           setsockopt(fd, SOL_TLS, TLS_TX, info, (socklen_t)(to - info)) == 0;
    OPENSSL_cleanse(info, sizeof info);
    return done;
}

ssize_t
ktls_send(int fd, struct iovec *iov, int count)
{
    struct msghdr msg = { .msg_iov = iov, .msg_iovlen = (size_t)count };

    return sendmsg(fd, &msg, MSG_NOSIGNAL);
}

bool
ktls_is_sent(int fd)
{
    struct pollfd room = { .fd = fd, .events = POLLOUT };

    return poll(&room, 1, 0) != 0;
}

void
ktls_end(int fd)
{
    static const uint8_t close_notify[] = { 1, 0 }; /* a warning, RFC 8446 6.1 */
    union {
        struct cmsghdr head;
        char           bytes[CMSG_SPACE(1)];
    } control = { .head = { .cmsg_len = CMSG_LEN(1),
                            .cmsg_level = SOL_TLS,
                            .cmsg_type = TLS_SET_RECORD_TYPE } };
    struct iovec iov = { (void *)(uintptr_t)close_notify, sizeof close_notify };
    struct msghdr msg = { .msg_iov = &iov,
                          .msg_iovlen = 1,
                          .msg_control = &control,
                          .msg_controllen = sizeof control };

    *CMSG_DATA(&control.head) = RECORD_ALERT;
    (void)sendmsg(fd, &msg, MSG_NOSIGNAL | MSG_DONTWAIT);
}
