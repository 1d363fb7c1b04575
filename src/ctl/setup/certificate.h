/*
 * certificate.h - creates P-256 keys and X.509 certificates, as PEM texts.
 *
 * Errors and texts go to the file set. Tested in t/cluster/init.py.
 */
#pragma once
#include "ctl/setup/file_set.h"

const char *certificate_new_key(struct file_set *s);
/* Returns the self-signed certificate of a CA. */
const char *certificate_new_ca(struct file_set *s, const char *ca_key);
/* Returns a node's certificate. It allows client use too, for the setting peer_cert. names is like
 * "IP:10.0.0.1,DNS:cache". */
const char *certificate_new_server(struct file_set *s, const char *key, const char *names,
                                   const char *ca, const char *ca_key);
/* True if the text starts with a complete certificate. */
bool certificate_is_valid(const char *text);
