/*
 * cert_chain.h - describes the certificates that a TLS setting depends on.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#define CERT_CHAIN_MAX 10u

/* The own certificate comes first. Zeroed: there is none. */
struct cert_chain {
    unsigned count;
    struct cert_chain_entry {
        int64_t begins, ends; /* seconds since 1970 */
        bool is_in_ca_file;
        char subject[128]; /* printable ASCII */
    } at[CERT_CHAIN_MAX];
};
