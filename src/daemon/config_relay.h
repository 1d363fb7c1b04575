/*
 * config_relay.h - sends a "config set" to the other members, for "config spread".
 *
 * By default only local clients may change a node's settings, so magpiectl cannot ask each member
 * itself.  Main thread.  Tested in t/cluster/cluster_settings.py.
 */
#pragma once

struct member_query;
struct node_config_relay;

/* Starts to send job. */
void config_relay_start(struct member_query *q, struct node_config_relay *job);
