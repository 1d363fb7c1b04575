/*
 * criterion_start.c - shortens the start of each unit test by a quarter.
 *
 * Each test of Criterion is a process. It loads libgit2, which parses all CA certificates of the
 * machine with Mbed TLS, although Criterion only makes diffs with it. Unit tests export this
 * function in place of Mbed TLS's own. Magpie uses OpenSSL, so no tested code calls it.
 */
int mbedtls_x509_crt_parse_file(void *chain, const char *path);

int
mbedtls_x509_crt_parse_file(void *chain, const char *path)
{
    (void)chain;
    (void)path;
    return 0;
}
