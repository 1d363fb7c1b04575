/*
 * cert_chain.h - describes the certificates that a TLS setting depends on.
 */
#pragma once
#include <stdint.h>

#define CERT_CHAIN_MAX 10u

/* The own certificate comes first. Zeroed: there is none. */
struct cert_chain {
    unsigned count;
    int64_t crl_ends; /* the first next update of the CA file's revocation lists; 0: none */
    char ignored[40]; /* label of a PEM block without effect in that file; or empty */
    struct cert_chain_entry {
        int64_t begins, ends; /* seconds since 1970 */
        bool is_in_ca_file;
        char subject[128]; /* printable ASCII */
    } at[CERT_CHAIN_MAX];
};
