/*
 * text_values.h - makes values from a number that compress well only with a dictionary.
 */
#pragma once
#include "base/hash.h"
#include "base/slice.h"

#include <stdio.h>

#define TEXT_VALUE_ROOM 320

/* All shapes are between 260 and 300 bytes long, so they share a dictionary. */
enum text_shape { TEXT_JSON, TEXT_XML, TEXT_RANDOM };

static inline struct slice
text_value(enum text_shape shape, uint32_t number, char room[TEXT_VALUE_ROOM])
{
    uint64_t x = hash_bytes(&number, sizeof number);
    unsigned a = (unsigned)(x % 100000), b = (unsigned)(x >> 40);
    int n = 280;

    if (shape == TEXT_JSON) {
        n = snprintf(room, TEXT_VALUE_ROOM,
                     "{\"id\":%010u,\"name\":\"user %u\",\"mail\":\"someone@example.org\",\"zone\":"
                     "\"Europe/Lisbon\",\"plan\":\"enterprise\",\"verified\":true,\"roles\":["
                     "\"reader\",\"writer\",\"billing\"],\"theme\":\"dark\",\"language\":\"pt_PT\","
                     "\"newsletter\":false,\"created\":\"2025-03-14T09:26:53Z\",\"token\":\"%x\"}",
                     number, a, b);
    } else if (shape == TEXT_XML) {
        n = snprintf(room, TEXT_VALUE_ROOM,
                     "<ORDER NUMBER='%010u'><CUSTOMER>%u</CUSTOMER><WAREHOUSE>QUAY SIX</WAREHOUSE>"
                     "<CARRIER SPEED='EXPRESS' SIGNATURE='REQUIRED'/><PAYMENT KIND='INVOICE' DUE="
                     "'THIRTY DAYS'/><GIFT WRAP='NO'/><FRAGILE/><INSURANCE COVER='FULL VALUE'/>"
                     "<PACKAGING>JUMBO BOX</PACKAGING><SEAL>%X</SEAL></ORDER>",
                     number, a, b);
    }
    for (int i = 0; shape == TEXT_RANDOM && i < n; i += 8) {
        x = hash_bytes(&x, sizeof x);
        memcpy(room + i, &x, sizeof x);
    }
    return slice_of(room, (size_t)n);
}

/* Fills room with len bytes of such values, which compress without a dictionary. */
static inline struct slice
text_document(enum text_shape shape, uint32_t number, char *room, size_t len)
{
    char one[TEXT_VALUE_ROOM];

    for (size_t at = 0, n; at < len; at += n) {
        struct slice part = text_value(shape, number * 7919 + (uint32_t)at, one);

        n = part.len < len - at ? part.len : len - at;
        memcpy(room + at, part.ptr, n);
    }
    return slice_of(room, len);
}
