/*
 * member_request.h - defines text commands for a member, which daemon/peer/member_query.h sends.
 */
#pragma once
#include "base/addr.h"
#include "base/buf.h"
#include "base/clock.h"

#define MEMBER_REQUEST_TIMEOUT (2 * USEC_PER_SEC) /* for connecting and all replies together */
#define MEMBER_REQUEST_FULL    "full "            /* precedes the commands of "stats member" */

/* Starts zeroed.  The caller frees the buffers. */
struct member_request {
    char address[ADDR_TEXT_MAX]; /* of the cluster port, "IP:PORT" */
    struct buf lines;            /* one command or more, each with its CRLF */
    struct slice act_as;         /* from tenant_write_act_as(); empty: all rights */
    bool is_exclusive;           /* gets a new connection, and is never retried: for changes */
    struct channel *channel;     /* if set, receives that connection in place of sending lines */
    void (*done)(void *arg);
    void *arg;

    struct buf replies; /* each ends with its first line that is not "STAT ..." */
    err_t error;        /* ERR_DENIED and ERR_INUSE say nothing about the member's health */
    struct err_detail why;

    struct member_request *next; /* this and the rest: member_query.c */
    usec_t began;
    size_t replies_left;
};
