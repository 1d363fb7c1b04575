/*
 * authority.h - generates test certificates and writes them as files.
 *
 * Keys are P-256. Any error ends the test.
 */
#pragma once

struct authority;

/* The properties of a certificate. */
struct authority_wish {
    const char *name;  /* a DNS name, or an address */
    int         days;  /* validity; below 0: expired */
    int         names; /* additional names, to make it large */
};

struct authority *authority_new(const char *name);
void authority_free(struct authority *a);
/* Writes the CA certificate as PEM. */
void authority_write(const struct authority *a, const char *file);
/* Writes a signed certificate and its key into one file. */
void authority_issue(const struct authority *a, const struct authority_wish *wish,
                     const char *file);
