/*
 * small_compressor.c - builds the compressor without its least memory limit.
 *
 * Filling nodes of that size would make a run five times as long.
 */
#include "store/store_admin.h"

#undef STORE_COMPRESSION_LIMIT_MIN
#define STORE_COMPRESSION_LIMIT_MIN 1u

#include "store/compress/compressor.c" /* NOLINT(bugprone-suspicious-include) */
