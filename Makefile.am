# Makefile.am - the one makefile.  `make help` lists the targets.
#
# Each layer of src/ is a convenience archive, and who may link whom follows
# src/LAYERS.  Lists have one file per line, sorted; t/lint/sources says which
# file is missing.

ACLOCAL_AMFLAGS = -I m4

AM_CPPFLAGS = -I$(top_srcdir)/src -I$(top_srcdir)/t/lib $(XXHASH_CFLAGS) $(ZSTD_CFLAGS) \
	$(MODE_CPPFLAGS) $(HARDEN_CPPFLAGS)
AM_CFLAGS = -std=gnu11 $(WARN_CFLAGS) $(HARDEN_CFLAGS) $(MODE_CFLAGS)
AM_LDFLAGS = $(HARDEN_LDFLAGS) $(MODE_LDFLAGS)
SRC_CFLAGS = $(AM_CFLAGS) $(STRICT_CFLAGS)

bin_PROGRAMS =
check_PROGRAMS =
dist_man_MANS =
man_MANS =
noinst_LIBRARIES =
noinst_PROGRAMS =
CLEANFILES =
EXTRA_DIST =

# --- base -------------------------------------------------------------------

noinst_LIBRARIES += libbase.a
libbase_a_CFLAGS = $(SRC_CFLAGS)
libbase_a_SOURCES = \
	src/base/buf.c \
	src/base/buf.h \
	src/base/clock.c \
	src/base/clock.h \
	src/base/err.c \
	src/base/err.def \
	src/base/err.h \
	src/base/freelist.h \
	src/base/hash.h \
	src/base/hist.c \
	src/base/hist.h \
	src/base/json.c \
	src/base/json.h \
	src/base/lines.c \
	src/base/lines.h \
	src/base/log.c \
	src/base/log.h \
	src/base/nearest.c \
	src/base/nearest.h \
	src/base/num.c \
	src/base/num.h \
	src/base/panic.c \
	src/base/panic.h \
	src/base/rng.c \
	src/base/rng.h \
	src/base/row_table.c \
	src/base/row_table.h \
	src/base/slice.h \
	src/base/spin.h \
	src/base/vm.c \
	src/base/vm.h \
	src/crypto/aead.c \
	src/crypto/aead.h \
	src/crypto/hmac.c \
	src/crypto/hmac.h \
	src/crypto/md5.c \
	src/crypto/md5.h \
	src/crypto/secret.c \
	src/crypto/secret.h \
	src/encoding/base64.c \
	src/encoding/base64.h \
	src/encoding/sanitize.c \
	src/encoding/sanitize.h \
	src/encoding/stat_rows.c \
	src/encoding/stat_rows.h \
	src/encoding/tokenize.h \
	src/encoding/uri.c \
	src/encoding/uri.h \
	src/net/conn_evict.c \
	src/net/conn_evict.h

# --- types ------------------------------------------------------------------

noinst_LIBRARIES += libtypes.a
libtypes_a_CFLAGS = $(SRC_CFLAGS)
libtypes_a_SOURCES = \
	src/crypto/keyring.c \
	src/crypto/keyring.h \
	src/encoding/stat_json.c \
	src/encoding/stat_json.h \
	src/settings/memcached_errors.c \
	src/settings/memcached_errors.def \
	src/settings/memcached_errors.h \
	src/settings/settings.c \
	src/settings/settings.def \
	src/settings/settings.h \
	src/settings/settings_hints.c \
	src/settings/settings_memory.c \
	src/settings/settings_parse.c \
	src/settings/settings_ports.c \
	src/settings/settings_print.c \
	src/settings/settings_set.c \
	src/settings/settings_tls.c \
	src/settings/settings_warnings.c \
	src/settings/write_level.c \
	src/settings/write_level.h \
	src/types/client_addr.c \
	src/types/client_addr.h \
	src/types/cluster.c \
	src/types/cluster.h \
	src/types/command.c \
	src/types/command.h \
	src/types/commands.def \
	src/types/hit_report.h \
	src/types/limits.h \
	src/types/metrics.c \
	src/types/metrics.def \
	src/types/metrics.h \
	src/types/record.h \
	src/types/removal_note.h \
	src/types/redis_commands.def \
	src/types/replies.def \
	src/types/reply.c \
	src/types/reply.h \
	src/types/sync_fault.c \
	src/types/sync_fault.h \
	src/types/vote.h \
	src/types/tracepoints.def \
	src/types/tracepoints.h

# --- proto ------------------------------------------------------------------

noinst_LIBRARIES += libproto.a
libproto_a_CFLAGS = $(SRC_CFLAGS)
libproto_a_SOURCES = \
	src/proto/binary.c \
	src/proto/binary.h \
	src/proto/block.c \
	src/proto/block.h \
	src/proto/emit.h \
	src/proto/gossip_bytes.h \
	src/proto/gossip_codec.c \
	src/proto/gossip_codec.h \
	src/proto/login_request.c \
	src/proto/login_request.h \
	src/proto/meta.c \
	src/proto/meta.h \
	src/proto/peer.c \
	src/proto/peer.h \
	src/proto/record_codec.c \
	src/proto/record_codec.h \
	src/proto/resp.c \
	src/proto/resp.h \
	src/proto/resp_command.c \
	src/proto/resp_inline.c \
	src/proto/resp_inline.h \
	src/proto/resp_reply.c \
	src/proto/text.c \
	src/proto/text.h \
	src/proto/vote_codec.c \
	src/proto/vote_codec.h

# --- store ------------------------------------------------------------------

noinst_LIBRARIES += libstore.a
libstore_a_CFLAGS = $(SRC_CFLAGS)
libstore_a_SOURCES = \
	src/store/alloc.c \
	src/store/alloc_slow.c \
	src/store/compressed_item.c \
	src/store/compressed_item.h \
	src/store/compressor.c \
	src/store/compressor.h \
	src/store/compressor_item.c \
	src/store/compressor_train.c \
	src/store/dictionary.c \
	src/store/dictionary.h \
	src/store/event.c \
	src/store/evict.c \
	src/store/evict_rank.c \
	src/store/evict_rank.h \
	src/store/evicted_log.c \
	src/store/expire.c \
	src/store/get.c \
	src/store/hlc.c \
	src/store/item_age.c \
	src/store/item_age.h \
	src/store/item_lock.c \
	src/store/item_lock.h \
	src/store/merge.c \
	src/store/reclaim.c \
	src/store/removals.c \
	src/store/removals.h \
	src/store/restart.c \
	src/store/restart.h \
	src/store/restart_items.c \
	src/store/reuse_distance.c \
	src/store/reuse_distance.h \
	src/store/scan.c \
	src/store/slab/arena.c \
	src/store/slab/arena.h \
	src/store/slab/hashtable.c \
	src/store/slab/hashtable.h \
	src/store/slab/hashtable_shrink.c \
	src/store/slab/item.c \
	src/store/slab/item.h \
	src/store/slab/slab.c \
	src/store/slab/slab.h \
	src/store/slab/slab_class.c \
	src/store/slab/slab_class.h \
	src/store/slab_automove.c \
	src/store/slab_mover.c \
	src/store/slab_mover.h \
	src/store/standing.c \
	src/store/store.c \
	src/store/store.h \
	src/store/store_admin.h \
	src/store/store_impl.h \
	src/store/store_raise.h \
	src/store/store_replication.h \
	src/store/store_stats.c \
	src/store/tiny_items.c \
	src/store/tiny_items.h \
	src/store/tombstone_gc.c \
	src/store/txn.c \
	src/store/txn_record.c \
	src/store/value_cursor.c \
	src/store/verify.c \
	src/store/zstd_block.c \
	src/store/zstd_block.h

# --- cluster ----------------------------------------------------------------

noinst_LIBRARIES += libcluster.a
libcluster_a_CFLAGS = $(SRC_CFLAGS)
libcluster_a_SOURCES = \
	src/cluster/broadcast_queue.c \
	src/cluster/broadcast_queue.h \
	src/cluster/consensus.c \
	src/cluster/consensus.h \
	src/cluster/consensus_ballot.c \
	src/cluster/consensus_impl.h \
	src/cluster/consensus_lease.c \
	src/cluster/consensus_save.c \
	src/cluster/ketama.c \
	src/cluster/ketama.h \
	src/cluster/lease.c \
	src/cluster/lease.h \
	src/cluster/member_table.c \
	src/cluster/member_table.h \
	src/cluster/quorum_status.c \
	src/cluster/quorum_status.h \
	src/cluster/ring.c \
	src/cluster/ring.h \
	src/cluster/ring_entries.c \
	src/cluster/ring_plan.c \
	src/cluster/ring_plan.h \
	src/cluster/suspicion.c \
	src/cluster/suspicion.h \
	src/cluster/swim.c \
	src/cluster/swim.h \
	src/cluster/swim_impl.h \
	src/cluster/swim_output.c \
	src/cluster/swim_probe.c \
	src/cluster/swim_refused.c \
	src/cluster/swim_silence.c \
	src/cluster/swim_sync.c \
	src/cluster/swim_update.c \
	src/cluster/view.c \
	src/cluster/view.h \
	src/cluster/view_quorum.c \
	src/cluster/view_quorum.h \
	src/cluster/voter.c \
	src/cluster/voter.h

# --- node -------------------------------------------------------------------

noinst_LIBRARIES += libnode.a
libnode_a_CFLAGS = $(SRC_CFLAGS)
libnode_a_SOURCES = \
	src/membership/gossip_crypto.c \
	src/membership/gossip_crypto.h \
	src/membership/membership.c \
	src/membership/membership.h \
	src/membership/membership_anti_entropy.c \
	src/membership/membership_barrier.c \
	src/membership/membership_clock.c \
	src/membership/membership_complete.c \
	src/membership/membership_dead.c \
	src/membership/membership_disk.c \
	src/membership/membership_entries.c \
	src/membership/membership_facts.c \
	src/membership/membership_former_keys.c \
	src/membership/membership_identity.c \
	src/membership/membership_impl.h \
	src/membership/membership_keys.c \
	src/membership/membership_leave.c \
	src/membership/membership_majority.c \
	src/membership/membership_memfile.c \
	src/membership/membership_packet.c \
	src/membership/membership_progress.c \
	src/membership/membership_progress.h \
	src/membership/membership_quorum.c \
	src/membership/membership_restore.c \
	src/membership/membership_ring.c \
	src/membership/membership_self.c \
	src/membership/membership_setup.c \
	src/membership/membership_stand_in.c \
	src/membership/membership_state.h \
	src/membership/membership_sync.c \
	src/membership/membership_takeover.c \
	src/membership/membership_view.c \
	src/membership/membership_votes.c \
	src/membership/replay_window.c \
	src/membership/replay_window.h \
	src/node/auth/auth.c \
	src/node/auth/auth.h \
	src/node/auth/auth_lookup.c \
	src/node/auth/auth_lookup.h \
	src/node/auth/login_check.c \
	src/node/auth/login_check.h \
	src/node/auth/login_sasl.c \
	src/node/auth/login_throttle.c \
	src/node/auth/login_throttle.h \
	src/node/auth/rate_limit.c \
	src/node/auth/rate_limit.h \
	src/node/auth/sasl_exchange.c \
	src/node/auth/sasl_exchange.h \
	src/node/command/exec_admin.c \
	src/node/command/exec_arith.c \
	src/node/command/exec_cluster.c \
	src/node/command/exec_cluster_keys.c \
	src/node/command/exec_config.c \
	src/node/command/exec_impl.h \
	src/node/command/exec_locate.c \
	src/node/command/exec_meta.c \
	src/node/command/exec_owned.c \
	src/node/command/exec_owned.h \
	src/node/command/exec_redis.c \
	src/node/command/exec_store.c \
	src/node/command/exec_tune.c \
	src/node/command/exec_watch.c \
	src/node/command/execute.c \
	src/node/command/execute.h \
	src/node/core/buffer_budget.c \
	src/node/core/buffer_budget.h \
	src/node/core/client.c \
	src/node/core/client.h \
	src/node/core/clock_skew.c \
	src/node/core/clock_skew.h \
	src/node/core/conn_table.c \
	src/node/core/conn_table.h \
	src/node/core/exec_ctx.h \
	src/node/core/heartbeat.h \
	src/node/core/latency.c \
	src/node/core/latency.h \
	src/node/core/listener_protocol.h \
	src/node/core/node.c \
	src/node/core/node.h \
	src/node/core/node_config.c \
	src/node/core/node_config.h \
	src/node/core/recvbuf.c \
	src/node/core/recvbuf.h \
	src/node/core/reply_writer.c \
	src/node/core/reply_writer.h \
	src/node/core/replyq.c \
	src/node/core/replyq.h \
	src/node/core/replyq_pool.c \
	src/node/core/replyq_pool.h \
	src/node/core/replyq_reserved.c \
	src/node/core/replyq_segment.h \
	src/node/core/route.h \
	src/node/core/time_slice.c \
	src/node/core/time_slice.h \
	src/node/core/upload.c \
	src/node/core/upload.h \
	src/node/core/worker.c \
	src/node/core/worker.h \
	src/node/forward/flush_all.c \
	src/node/forward/flush_all.h \
	src/node/forward/forward.c \
	src/node/forward/forward.h \
	src/node/forward/forward_coalesce.c \
	src/node/forward/forward_coalesce.h \
	src/node/forward/forward_pull.c \
	src/node/forward/forward_pull.h \
	src/node/forward/forward_replies.c \
	src/node/forward/forward_retry.c \
	src/node/forward/forward_retry.h \
	src/node/forward/forward_stall.h \
	src/node/forward/link_handlers.c \
	src/node/forward/link_handlers.h \
	src/node/forward/peer_answers.c \
	src/node/forward/peer_answers.h \
	src/node/forward/peer_server.c \
	src/node/forward/peer_server.h \
	src/node/forward/remote.c \
	src/node/forward/remote.h \
	src/node/node_setup.c \
	src/node/node_setup.h \
	src/node/peer/breaker.c \
	src/node/peer/breaker.h \
	src/node/peer/bulkq.c \
	src/node/peer/bulkq.h \
	src/node/peer/frame_iter.c \
	src/node/peer/frame_iter.h \
	src/node/peer/link.c \
	src/node/peer/link.h \
	src/node/peer/link_bytes.c \
	src/node/peer/link_ping.c \
	src/node/peer/link_ping.h \
	src/node/peer/link_stats.c \
	src/node/peer/link_stats.h \
	src/node/peer/peers.c \
	src/node/peer/peers.h \
	src/node/peer/peers_evidence.c \
	src/node/peer/peers_requests.c \
	src/node/peer/sendq.c \
	src/node/peer/sendq.h \
	src/node/replication/copy_fetch.c \
	src/node/replication/copy_fetch.h \
	src/node/replication/copy_keep.c \
	src/node/replication/copy_keep.h \
	src/node/replication/copy_role.c \
	src/node/replication/copy_role.h \
	src/node/replication/handoff.c \
	src/node/replication/handoff.h \
	src/node/replication/handoff_server.c \
	src/node/replication/handoff_server.h \
	src/node/replication/invalidation.c \
	src/node/replication/invalidation.h \
	src/node/replication/key_filter.c \
	src/node/replication/key_filter.h \
	src/node/replication/key_heat.c \
	src/node/replication/key_heat.h \
	src/node/replication/key_lookup.c \
	src/node/replication/key_lookup.h \
	src/node/replication/missed_writes.c \
	src/node/replication/missed_writes.h \
	src/node/replication/ownership.c \
	src/node/replication/ownership.h \
	src/node/replication/page_pull.c \
	src/node/replication/page_pull.h \
	src/node/replication/page_server.c \
	src/node/replication/page_server.h \
	src/node/replication/quorum.c \
	src/node/replication/quorum.h \
	src/node/replication/removal_sync.c \
	src/node/replication/removal_sync.h \
	src/node/replication/repair.c \
	src/node/replication/repair.h \
	src/node/replication/replica_apply.c \
	src/node/replication/replica_apply.h \
	src/node/replication/replica_heat.c \
	src/node/replication/replica_heat.h \
	src/node/replication/replica_wait.c \
	src/node/replication/replica_wait.h \
	src/node/replication/replicate.c \
	src/node/replication/replicate.h \
	src/node/replication/request_dedup.c \
	src/node/replication/request_dedup.h \
	src/node/replication/resync.c \
	src/node/replication/resync.h \
	src/node/replication/stand_in.c \
	src/node/replication/stand_in.h \
	src/node/session/dispatch.c \
	src/node/session/dispatch.h \
	src/node/session/login.c \
	src/node/session/login.h \
	src/node/session/redis_server_commands.c \
	src/node/session/redis_session.c \
	src/node/session/redis_session.h \
	src/node/session/request_limit.c \
	src/node/session/request_limit.h \
	src/node/session/session.c \
	src/node/session/session.h \
	src/node/session/session_impl.h \
	src/node/session/session_memory.c \
	src/node/session/udp_session.c \
	src/node/session/udp_session.h \
	src/node/session/upload_value.c \
	src/node/session/upload_value.h \
	src/node/session/worker_turn.c \
	src/node/session/worker_turn.h \
	src/node/stats/history.c \
	src/node/stats/history.h \
	src/node/stats/hit_meter.c \
	src/node/stats/hit_meter.h \
	src/node/stats/hotkeys.c \
	src/node/stats/hotkeys.h \
	src/node/stats/metadump.c \
	src/node/stats/metadump.h \
	src/node/stats/slow_commands.c \
	src/node/stats/slow_commands.h \
	src/node/stats/stats.c \
	src/node/stats/stats.h \
	src/node/stats/stats_cluster.c \
	src/node/stats/stats_compression.c \
	src/node/stats/stats_general.c \
	src/node/stats/stats_hotkeys.c \
	src/node/stats/stats_latency.c \
	src/node/stats/stats_persist.c \
	src/node/stats/stats_prefix.c \
	src/node/stats/stats_prefix.h \
	src/node/stats/survival.c \
	src/node/stats/survival.h \
	src/node/stats/sync_verdict.c \
	src/node/stats/sync_verdict.h \
	src/node/stats/watch.c \
	src/node/stats/watch.h \
	src/node/wal/record_convert.c \
	src/node/wal/record_convert.h \
	src/node/wal/wal_buffer.c \
	src/node/wal/wal_buffer.h \
	src/node/wal/wal_wait.c \
	src/node/wal/wal_wait.h

# --- admin ------------------------------------------------------------------

noinst_LIBRARIES += libadmin.a
libadmin_a_CFLAGS = $(SRC_CFLAGS) $(JANSSON_CFLAGS)
libadmin_a_SOURCES = \
	src/admin/admin.c \
	src/admin/admin.h \
	src/admin/admin_cluster.c \
	src/admin/admin_events.c \
	src/admin/admin_events.h \
	src/admin/admin_handler.c \
	src/admin/admin_handler.h \
	src/admin/admin_keys.c \
	src/admin/admin_keys.h \
	src/admin/admin_metrics.c \
	src/admin/admin_openapi.c \
	src/admin/admin_routes.c \
	src/admin/admin_stats.c \
	src/admin/admin_writes.c \
	src/admin/page.h
nodist_libadmin_a_SOURCES = \
	src/admin/page.c

# The dashboard, as it is in the tree, in one array.
PAGE_FILES = \
	src/admin/page/api.js \
	src/admin/page/chart.js \
	src/admin/page/charts.js \
	src/admin/page/colors.js \
	src/admin/page/diagnose.js \
	src/admin/page/dom.js \
	src/admin/page/events.js \
	src/admin/page/format.js \
	src/admin/page/history.js \
	src/admin/page/icon.svg \
	src/admin/page/index.html \
	src/admin/page/key.js \
	src/admin/page/lists.js \
	src/admin/page/main.js \
	src/admin/page/members.js \
	src/admin/page/rates.js \
	src/admin/page/ring.js \
	src/admin/page/sample.js \
	src/admin/page/style.css \
	src/admin/page/survival.js \
	src/admin/page/table.js \
	src/admin/page/vendor/uplot-license.txt \
	src/admin/page/vendor/uplot.min.js \
	src/admin/page/verdict.js
EXTRA_DIST += $(PAGE_FILES) src/admin/page/bundle.sh src/admin/page/vendor/README
CLEANFILES += src/admin/page.c src/admin/page.c.tmp
src/admin/page.c: $(PAGE_FILES) src/admin/page/bundle.sh
	$(AM_V_GEN)$(MKDIR_P) src/admin && \
	    $(SHELL) $(top_srcdir)/src/admin/page/bundle.sh $(top_srcdir)/src/admin/page \
	    $(PAGE_FILES:src/admin/page/%=%) > $@.tmp && mv $@.tmp $@

# --- disk -------------------------------------------------------------------

noinst_LIBRARIES += libdisk.a
libdisk_a_CFLAGS = $(SRC_CFLAGS)
libdisk_a_SOURCES = \
	src/disk/block_compress.c \
	src/disk/block_compress.h \
	src/disk/block_reader.c \
	src/disk/block_reader.h \
	src/disk/block_writer.c \
	src/disk/block_writer.h \
	src/disk/damage.c \
	src/disk/damage.h \
	src/disk/datadir.c \
	src/disk/datadir.h \
	src/disk/file_list.c \
	src/disk/file_list.h \
	src/disk/quarantine.c \
	src/disk/quarantine.h \
	src/disk/recovery_scan.c \
	src/disk/recovery_scan.h \
	src/disk/recovery_scan_impl.h \
	src/disk/recovery_scan_step.c \
	src/disk/snapshot.c \
	src/disk/snapshot.h \
	src/disk/tombstone_index.c \
	src/disk/tombstone_index.h \
	src/disk/truncation.c \
	src/disk/truncation.h \
	src/disk/vfs.c \
	src/disk/vfs.h \
	src/disk/wal.c \
	src/disk/wal.h

# --- net --------------------------------------------------------------------

noinst_LIBRARIES += libnet.a
libnet_a_CFLAGS = $(SRC_CFLAGS)
libnet_a_SOURCES = \
	src/net/channel.c \
	src/net/channel.h \
	src/net/client/connector.c \
	src/net/client/connector.h \
	src/net/client/dial.c \
	src/net/client/dial.h \
	src/net/client/text_client.c \
	src/net/client/text_client.h \
	src/net/connect.c \
	src/net/connect.h \
	src/net/datagram.c \
	src/net/datagram.h \
	src/net/listen_addr.c \
	src/net/listen_addr.h \
	src/net/listener.c \
	src/net/listener.h \
	src/net/loop.c \
	src/net/loop.h \
	src/net/mailbox.c \
	src/net/mailbox.h \
	src/net/napi.c \
	src/net/napi.h \
	src/net/socket.c \
	src/net/socket.h \
	src/net/stream.c \
	src/net/stream.h \
	src/net/tls/ktls.c \
	src/net/tls/ktls.h \
	src/net/tls/tls.c \
	src/net/tls/tls.h \
	src/net/tls/tls_context.c \
	src/net/tls/tls_impl.h

# --- what links what --------------------------------------------------------

BASE_LIBS = libbase.a $(MATH_LIBS) $(THREAD_LIBS)
TYPES_LIBS = libtypes.a $(BASE_LIBS)
PROTO_LIBS = libproto.a $(TYPES_LIBS)
DISK_LIBS = libdisk.a $(ZSTD_LIBS) $(PROTO_LIBS)
STORE_LIBS = libstore.a $(ZSTD_LIBS) $(TYPES_LIBS)
CLUSTER_LIBS = libcluster.a $(TYPES_LIBS) $(CRYPTO_LIBS)
NODE_LIBS = libnode.a libproto.a libstore.a $(ZSTD_LIBS) $(CLUSTER_LIBS)
ADMIN_LIBS = libadmin.a $(JANSSON_LIBS)
NET_LIBS = libnet.a $(EV_LIBS) $(SSL_LIBS) $(BASE_LIBS)
CTL_LIBS = libctl.a libnet.a $(DISK_LIBS) $(EV_LIBS) $(SSL_LIBS) $(SMARTCOLS_LIBS) $(EDIT_LIBS)
BENCH_LIBS = libbench.a libnet.a $(PROTO_LIBS) $(EV_LIBS) $(SSL_LIBS)

# --- the programs -----------------------------------------------------------

bin_PROGRAMS += magpied
magpied_CFLAGS = $(SRC_CFLAGS) $(MICROHTTPD_CFLAGS) $(SASL_CFLAGS) $(SECCOMP_CFLAGS)
magpied_LDADD = $(ADMIN_LIBS) $(MICROHTTPD_LIBS) libnet.a libdisk.a $(NODE_LIBS) $(EV_LIBS) $(SSL_LIBS) \
	$(SASL_LIBS) $(RESOLV_LIBS) $(SECCOMP_LIBS)
magpied_SOURCES = \
	src/daemon/client/acceptor.c \
	src/daemon/client/acceptor.h \
	src/daemon/client/auth_file.c \
	src/daemon/client/auth_file.h \
	src/daemon/client/client_certs.c \
	src/daemon/client/client_certs.h \
	src/daemon/client/client_conn.h \
	src/daemon/client/client_conns.c \
	src/daemon/client/client_conns.h \
	src/daemon/client/client_memory.c \
	src/daemon/client/client_memory.h \
	src/daemon/client/cyrus.c \
	src/daemon/client/cyrus.h \
	src/daemon/client/internal_client.c \
	src/daemon/client/internal_client.h \
	src/daemon/client/slowlog.c \
	src/daemon/client/slowlog.h \
	src/daemon/client/sockaddr_conv.c \
	src/daemon/client/sockaddr_conv.h \
	src/daemon/client/udp.c \
	src/daemon/client/udp.h \
	src/daemon/client/verbose.c \
	src/daemon/client/verbose.h \
	src/daemon/client/wallclock.c \
	src/daemon/client/wallclock.h \
	src/daemon/client/worker_threads.c \
	src/daemon/client/worker_threads.h \
	src/daemon/cluster/cluster_io.c \
	src/daemon/cluster/cluster_io.h \
	src/daemon/cluster/cluster_io_events.c \
	src/daemon/cluster/cluster_io_impl.h \
	src/daemon/cluster/cluster_io_keys.c \
	src/daemon/cluster/cluster_io_tcp.c \
	src/daemon/cluster/cluster_log.c \
	src/daemon/cluster/cluster_log.h \
	src/daemon/cluster/local_member.c \
	src/daemon/cluster/local_member.h \
	src/daemon/cluster/seed_lookup.c \
	src/daemon/cluster/seed_lookup.h \
	src/daemon/cluster/seeds.c \
	src/daemon/cluster/seeds.h \
	src/daemon/cluster/sync_log.c \
	src/daemon/cluster/sync_log.h \
	src/daemon/cluster/view_reclaim.c \
	src/daemon/cluster/view_reclaim.h \
	src/daemon/config_relay.c \
	src/daemon/config_relay.h \
	src/daemon/config_reload.c \
	src/daemon/config_reload.h \
	src/daemon/http/http.c \
	src/daemon/http/http.h \
	src/daemon/http/http_auth.c \
	src/daemon/http/http_auth.h \
	src/daemon/http/http_backend.c \
	src/daemon/http/http_backend.h \
	src/daemon/http/http_body.c \
	src/daemon/http/http_body.h \
	src/daemon/http/http_conns.c \
	src/daemon/http/http_conns.h \
	src/daemon/http/http_listener.c \
	src/daemon/http/http_listener.h \
	src/daemon/http/http_stream.c \
	src/daemon/http/http_stream.h \
	src/daemon/http/http_tls_proxy.c \
	src/daemon/http/http_tls_proxy.h \
	src/daemon/main.c \
	src/daemon/maintenance.c \
	src/daemon/maintenance.h \
	src/daemon/memfile.c \
	src/daemon/memfile.h \
	src/daemon/memfile_tail.c \
	src/daemon/memfile_tail.h \
	src/daemon/options.c \
	src/daemon/options.h \
	src/daemon/os/config_paths.c \
	src/daemon/os/config_paths.h \
	src/daemon/os/heap.c \
	src/daemon/os/heap.h \
	src/daemon/os/log_limit.h \
	src/daemon/os/logger.c \
	src/daemon/os/logger.h \
	src/daemon/os/machine_memory.c \
	src/daemon/os/machine_memory.h \
	src/daemon/os/privileges.c \
	src/daemon/os/privileges.h \
	src/daemon/os/process.c \
	src/daemon/os/process.h \
	src/daemon/os/sandbox.c \
	src/daemon/os/sandbox.h \
	src/daemon/os/small_file.c \
	src/daemon/os/small_file.h \
	src/daemon/os/startup.c \
	src/daemon/os/startup.h \
	src/daemon/os/startup_warnings.c \
	src/daemon/os/startup_warnings.h \
	src/daemon/os/stop_deadline.c \
	src/daemon/os/stop_deadline.h \
	src/daemon/os/systemd.c \
	src/daemon/os/systemd.h \
	src/daemon/os/thread.c \
	src/daemon/os/thread.h \
	src/daemon/peer/cluster_conn.c \
	src/daemon/peer/cluster_conn.h \
	src/daemon/peer/cluster_conns.c \
	src/daemon/peer/cluster_conns.h \
	src/daemon/peer/cluster_sockets.c \
	src/daemon/peer/cluster_sockets.h \
	src/daemon/peer/keyring_file.c \
	src/daemon/peer/keyring_file.h \
	src/daemon/peer/link_io.c \
	src/daemon/peer/link_io.h \
	src/daemon/peer/node_addr.c \
	src/daemon/peer/node_addr.h \
	src/daemon/peer/peer_auth.c \
	src/daemon/peer/peer_auth.h \
	src/daemon/peer/peer_dial.c \
	src/daemon/peer/peer_dial.h \
	src/daemon/peer/peer_text.c \
	src/daemon/peer/peer_text.h \
	src/daemon/peer/tls_handshakes.c \
	src/daemon/peer/tls_handshakes.h \
	src/daemon/persist/persist.c \
	src/daemon/persist/persist.h \
	src/daemon/persist/persist_quarantine.c \
	src/daemon/persist/persist_quarantine.h \
	src/daemon/persist/recovery.c \
	src/daemon/persist/recovery.h \
	src/daemon/persist/recovery_apply.c \
	src/daemon/persist/recovery_apply.h \
	src/daemon/persist/ring_file.c \
	src/daemon/persist/ring_file.h \
	src/daemon/persist/snapshot_scan.c \
	src/daemon/persist/snapshot_scan.h \
	src/daemon/persist/snapshot_thread.c \
	src/daemon/persist/snapshot_thread.h \
	src/daemon/persist/vote_file.c \
	src/daemon/persist/vote_file.h \
	src/daemon/persist/wal_errors.c \
	src/daemon/persist/wal_thread.c \
	src/daemon/persist/wal_thread.h \
	src/daemon/persist/wal_writer.c \
	src/daemon/persist/wal_writer.h \
	src/daemon/persist/wal_writer_impl.h \
	src/daemon/server.c \
	src/daemon/server.h \
	src/daemon/server_events.c \
	src/daemon/server_events.h \
	src/daemon/watchdog.c \
	src/daemon/watchdog.h

noinst_LIBRARIES += libctl.a
libctl_a_CFLAGS = $(SRC_CFLAGS) $(SMARTCOLS_CFLAGS) $(EDIT_CFLAGS)
libctl_a_SOURCES = \
	src/ctl/cli/copies_text.c \
	src/ctl/cli/copies_text.h \
	src/ctl/cli/copy_check.c \
	src/ctl/cli/copy_check.h \
	src/ctl/cli/copy_progress.c \
	src/ctl/cli/copy_progress.h \
	src/ctl/cli/interrupt.c \
	src/ctl/cli/interrupt.h \
	src/ctl/cli/keylist.c \
	src/ctl/cli/keylist.h \
	src/ctl/cli/output.c \
	src/ctl/cli/output.h \
	src/ctl/cli/screen.c \
	src/ctl/cli/screen.h \
	src/ctl/cli/server_request.c \
	src/ctl/cli/server_request.h \
	src/ctl/cli/spawn.c \
	src/ctl/cli/spawn.h \
	src/ctl/cli/stat_query.c \
	src/ctl/cli/stat_query.h \
	src/ctl/cli/stat_sample.c \
	src/ctl/cli/stat_sample.h \
	src/ctl/cli/subcommand.c \
	src/ctl/cli/subcommand.h \
	src/ctl/cli/subcommand_help.c \
	src/ctl/cli/text_table.c \
	src/ctl/cli/text_table.h \
	src/ctl/commands/cmd_aside.c \
	src/ctl/commands/cmd_cluster.c \
	src/ctl/commands/cmd_cluster_keys.c \
	src/ctl/commands/cmd_completion.c \
	src/ctl/commands/cmd_config.c \
	src/ctl/commands/cmd_config_live.c \
	src/ctl/commands/cmd_demo.c \
	src/ctl/commands/cmd_inspect.c \
	src/ctl/commands/cmd_key_list.c \
	src/ctl/commands/cmd_keys.c \
	src/ctl/commands/cmd_shell.c \
	src/ctl/commands/cmd_stats.c \
	src/ctl/commands/cmd_status.c \
	src/ctl/commands/cmd_sync_status.c \
	src/ctl/commands/cmd_top.c \
	src/ctl/commands/cmd_warm_from.c \
	src/ctl/commands/cmd_watch.c \
	src/ctl/commands/command_table.c \
	src/ctl/commands/commands.h \
	src/ctl/commands/config_convert.c \
	src/ctl/commands/config_convert.h \
	src/ctl/commands/demo_display.c \
	src/ctl/commands/demo_display.h \
	src/ctl/commands/demo_ports.c \
	src/ctl/commands/demo_ports.h \
	src/ctl/commands/demo_state.h

bin_PROGRAMS += magpiectl
magpiectl_CFLAGS = $(SRC_CFLAGS)
magpiectl_LDADD = $(CTL_LIBS)
magpiectl_SOURCES = src/ctl/main.c

# What completes its words in shells, which it knows itself.
bashcompletiondir = $(datadir)/bash-completion/completions
zshcompletiondir = $(datadir)/zsh/site-functions
nodist_bashcompletion_DATA = completion/magpiectl
nodist_zshcompletion_DATA = completion/_magpiectl
CLEANFILES += $(nodist_bashcompletion_DATA) $(nodist_zshcompletion_DATA)
completion/magpiectl: magpiectl$(EXEEXT)
	$(AM_V_GEN)$(MKDIR_P) completion && ./magpiectl completion bash > $@.tmp && mv $@.tmp $@
completion/_magpiectl: magpiectl$(EXEEXT)
	$(AM_V_GEN)$(MKDIR_P) completion && ./magpiectl completion zsh > $@.tmp && mv $@.tmp $@

noinst_LIBRARIES += libbench.a
libbench_a_CFLAGS = $(SRC_CFLAGS)
libbench_a_SOURCES = \
	src/bench/compare/compare.c \
	src/bench/compare/compare.h \
	src/bench/compare/compare_options.c \
	src/bench/compare/compare_options.h \
	src/bench/compare/compare_report.c \
	src/bench/compare/compare_report.h \
	src/bench/compare/compare_stats.c \
	src/bench/compare/compare_stats.h \
	src/bench/compare/item_count.c \
	src/bench/compare/item_count.h \
	src/bench/load/cpu_affinity.c \
	src/bench/load/cpu_affinity.h \
	src/bench/load/incr_check.c \
	src/bench/load/incr_check.h \
	src/bench/load/load.c \
	src/bench/load/load.h \
	src/bench/load/load_conn.c \
	src/bench/load/load_conn.h \
	src/bench/load/load_options.c \
	src/bench/load/load_options.h \
	src/bench/load/load_thread.c \
	src/bench/load/load_thread.h \
	src/bench/load/pace.c \
	src/bench/load/pace.h \
	src/bench/load/pipeline.c \
	src/bench/load/pipeline.h \
	src/bench/load/progress.c \
	src/bench/load/progress.h \
	src/bench/load/report.c \
	src/bench/load/report.h \
	src/bench/load/result.c \
	src/bench/load/result.h \
	src/bench/load/server_process.c \
	src/bench/load/server_process.h \
	src/bench/workload/client_proto.c \
	src/bench/workload/client_proto.h \
	src/bench/workload/distribution.c \
	src/bench/workload/distribution.h \
	src/bench/workload/keyspace.c \
	src/bench/workload/keyspace.h \
	src/bench/workload/trace.c \
	src/bench/workload/trace.h \
	src/bench/workload/trace_table.c \
	src/bench/workload/trace_table.h \
	src/bench/workload/zipf.c \
	src/bench/workload/zipf.h

bin_PROGRAMS += magpie-bench
magpie_bench_CFLAGS = $(SRC_CFLAGS)
magpie_bench_LDADD = $(BENCH_LIBS)
magpie_bench_SOURCES = \
	src/bench/main.c

# --- documents made from the source -----------------------------------------
#
# They are in the tree, so that they can be read without a build; t/lint/generated
# fails when they are stale and `make docs` makes them anew.

noinst_PROGRAMS += doc/tables
doc_tables_CFLAGS = $(SRC_CFLAGS)
doc_tables_SOURCES = doc/statistics.def doc/tables.c

DOC_TABLES = commands statistics probes settings

docs: doc/tables$(EXEEXT)
	$(AM_V_at)set -e; cd $(top_srcdir)/doc; for tool in magpiectl magpie-bench; do \
	    $(AWK) -f man_to_markdown.awk $$tool.1.scd.in > $$tool.md; \
	done
	$(AM_V_GEN)set -e; for table in $(DOC_TABLES); do \
	    ./doc/tables $$table > $(top_srcdir)/doc/$$table.md; \
	done
	$(AM_V_at)$(PYTHON3) $(top_srcdir)/doc/messages.py $(top_srcdir) > doc/messages.tmp && \
	    mv doc/messages.tmp $(top_srcdir)/doc/messages.md

EXTRA_DIST += \
	doc/architecture.md \
	doc/clients.md \
	doc/cluster.md \
	doc/commands.md \
	doc/compatibility.md \
	doc/containers.md \
	doc/dashboard.png \
	doc/drop-in.tsv \
	doc/glossary.md \
	doc/http.md \
	doc/install.md \
	doc/messages.md \
	doc/messages.py \
	doc/messages.txt \
	doc/magpie-bench.1.scd.in \
	doc/magpiectl.1.scd.in \
	doc/magpie.conf.5.scd.in \
	doc/magpied.1.scd.in \
	doc/magpie-bench.md \
	doc/magpiectl.md \
	doc/man_to_markdown.awk \
	doc/migrating.md \
	doc/operations.md \
	doc/performance.md \
	doc/persistence.md \
	doc/probes.md \
	doc/protocol.md \
	doc/security.md \
	doc/settings.md \
	doc/statistics.md \
	doc/simulation.md \
	doc/troubleshooting.md

# The manual and the examples that it links to, in the layout of the source tree.
MANUAL_FILES = cd $(top_srcdir) && \
	ls doc/*.md doc/*.png contrib/container/* contrib/kubernetes/* contrib/monitoring/* && \
	find contrib/helm/magpie -type f
install-data-local:
	set -e; for file in $$($(MANUAL_FILES)); do \
	    $(MKDIR_P) "$(DESTDIR)$(docdir)/$${file%/*}"; \
	    $(INSTALL_DATA) "$(top_srcdir)/$$file" "$(DESTDIR)$(docdir)/$$file"; \
	done
uninstall-local:
	for file in $$($(MANUAL_FILES)); do rm -f "$(DESTDIR)$(docdir)/$$file"; done

# Every setting with its default, to be copied to /etc/magpie.
example_DATA = doc/magpie.conf
exampledir = $(docdir)
doc/magpie.conf: doc/tables$(EXEEXT)
	$(AM_V_GEN)./doc/tables conf > $@.tmp && mv $@.tmp $@
CLEANFILES += doc/magpie.conf

if HAVE_SCDOC
TABLE_MANS = doc/magpie.conf.5 doc/magpied.1
man_MANS += $(TABLE_MANS)
MAKE_TABLE_MAN = ./doc/tables $$table > $@.table.tmp && \
	$(SED) -e '/@TABLE@/r $@.table.tmp' -e '/@TABLE@/d' \
	    -e 's/[@]VERSION[@]/$(PACKAGE_VERSION)/' $(top_srcdir)/$@.scd.in | \
	$(SCDOC) > $@.tmp && mv $@.tmp $@ && rm -f $@.table.tmp
doc/magpied.1: $(top_srcdir)/doc/magpied.1.scd.in doc/tables$(EXEEXT)
	$(AM_V_GEN)table=man; $(MAKE_TABLE_MAN)
doc/magpie.conf.5: $(top_srcdir)/doc/magpie.conf.5.scd.in doc/tables$(EXEEXT)
	$(AM_V_GEN)table=conf-man; $(MAKE_TABLE_MAN)
CLEANFILES += $(TABLE_MANS) $(TABLE_MANS:=.tmp) $(TABLE_MANS:=.table.tmp)

PLAIN_MANS = doc/magpie-bench.1 doc/magpiectl.1
MAKE_PLAIN_MAN = $(AM_V_GEN)$(MKDIR_P) doc && \
	$(SED) -e 's/[@]VERSION[@]/$(PACKAGE_VERSION)/' $(top_srcdir)/$@.scd.in > $@.scd.tmp && \
	$(SCDOC) < $@.scd.tmp > $@.tmp && mv $@.tmp $@ && rm -f $@.scd.tmp
man_MANS += $(PLAIN_MANS)
doc/magpie-bench.1: $(top_srcdir)/doc/magpie-bench.1.scd.in
	$(MAKE_PLAIN_MAN)
doc/magpiectl.1: $(top_srcdir)/doc/magpiectl.1.scd.in
	$(MAKE_PLAIN_MAN)
CLEANFILES += $(PLAIN_MANS) $(PLAIN_MANS:=.tmp) $(PLAIN_MANS:=.scd.tmp)
endif

if SYSTEMD_UNIT
SYSTEMD_SERVICES = systemd/magpied.service systemd/magpied@.service
systemdsystemunit_DATA = $(SYSTEMD_SERVICES) systemd/magpied.socket
CLEANFILES += $(SYSTEMD_SERVICES)
# One of a name has its own settings and folders, and is the same otherwise.  Not folders within those
# of magpied.service: systemd removes them with all that is in them when that one stops.
MAKE_SERVICE = $(MKDIR_P) systemd && $(SED) -e 's|@bindir[@]|$(bindir)|g' \
	-e 's|^@$(SYSTEMD_LINES)[@]||' -e '/^@NEW[@]/d' -e '/^@OLD[@]/d'
systemd/magpied.service: $(top_srcdir)/systemd/magpied.service.in Makefile
	$(AM_V_GEN)$(MAKE_SERVICE) -e 's|@OF@||g' -e '/^@NAMED@/d' \
	    $(top_srcdir)/systemd/magpied.service.in > $@
systemd/magpied@.service: $(top_srcdir)/systemd/magpied.service.in Makefile
	$(AM_V_GEN)$(MAKE_SERVICE) -e 's|@OF@|-%i|g' -e 's|^@NAMED@||' \
	    -e 's|^Description=.*|&, %i|' $(top_srcdir)/systemd/magpied.service.in > $@
endif

# --- what several tests use ---------------------------------------------------

check_LIBRARIES = libtest.a
libtest_a_SOURCES = \
	t/lib/authority.c \
	t/lib/authority.h \
	t/lib/block_list.h \
	t/lib/compress_now.h \
	t/lib/datafile.h \
	t/lib/disk.c \
	t/lib/disk.h \
	t/lib/drive.c \
	t/lib/drive.h \
	t/lib/engine.h \
	t/lib/engine_compress.h \
	t/lib/engine_file.h \
	t/lib/engine_load.h \
	t/lib/fake_node.h \
	t/lib/frames.h \
	t/lib/fuzz_requests.h \
	t/lib/fuzz_setup.h \
	t/lib/keyed_peer.h \
	t/lib/membership_net.h \
	t/lib/old_release.h \
	t/lib/mesh.c \
	t/lib/mesh.h \
	t/lib/recovery_check.c \
	t/lib/recovery_check.h \
	t/lib/split_input.c \
	t/lib/split_input.h \
	t/lib/text_values.h \
	t/lib/udp_client.h

TEST_LIBS = libtest.a $(NODE_LIBS)

# --- unit tests: one program per module, its folder whole and those below ----

BASE_UNIT = $(WHOLE) libbase.a $(NO_WHOLE) $(CRYPTO_LIBS) $(MATH_LIBS) $(THREAD_LIBS) $(CRITERION_LIBS)
ADMIN_UNIT = $(ADMIN_LIBS) $(TYPES_LIBS) $(CRITERION_LIBS)
TYPES_UNIT = $(WHOLE) libtypes.a $(NO_WHOLE) $(BASE_LIBS) $(CRYPTO_LIBS) $(CRITERION_LIBS)
PROTO_UNIT = $(WHOLE) libproto.a $(NO_WHOLE) $(TYPES_LIBS) $(CRITERION_LIBS)
STORE_UNIT = $(WHOLE) libstore.a $(NO_WHOLE) $(ZSTD_LIBS) $(TYPES_LIBS) $(CRITERION_LIBS)
CLUSTER_UNIT = $(WHOLE) libcluster.a $(NO_WHOLE) $(TYPES_LIBS) $(CRYPTO_LIBS) $(CRITERION_LIBS)
NODE_UNIT = libtest.a $(WHOLE) libnode.a $(NO_WHOLE) libproto.a libstore.a $(ZSTD_LIBS) \
	$(CLUSTER_LIBS) $(CRITERION_LIBS)
BENCH_UNIT = $(WHOLE) libbench.a $(NO_WHOLE) libnet.a $(PROTO_LIBS) $(EV_LIBS) $(SSL_LIBS) $(CRITERION_LIBS)
CTL_UNIT = $(WHOLE) libctl.a $(NO_WHOLE) libnet.a $(DISK_LIBS) $(EV_LIBS) $(SSL_LIBS) $(SMARTCOLS_LIBS) \
	$(EDIT_LIBS) $(CRITERION_LIBS)
DAEMON_UNIT = libnet.a $(PROTO_LIBS) $(EV_LIBS) $(SSL_LIBS) $(CRITERION_LIBS)
DISK_UNIT = libtest.a $(WHOLE) libdisk.a $(NO_WHOLE) $(ZSTD_LIBS) $(PROTO_LIBS) $(CRITERION_LIBS)
NET_UNIT = $(WHOLE) libnet.a $(NO_WHOLE) $(EV_LIBS) $(SSL_LIBS) $(BASE_LIBS) $(CRITERION_LIBS)

UNIT_TESTS = \
	t/unit/admin/admin \
	t/unit/admin/admin_cluster \
	t/unit/admin/admin_events \
	t/unit/admin/admin_keys \
	t/unit/admin/admin_metrics \
	t/unit/base/buf \
	t/unit/base/clock \
	t/unit/base/err \
	t/unit/base/hash \
	t/unit/base/hist \
	t/unit/base/json \
	t/unit/base/log \
	t/unit/base/nearest \
	t/unit/base/num \
	t/unit/base/panic \
	t/unit/base/rng \
	t/unit/base/vm \
	t/unit/bench/compare/compare_options \
	t/unit/bench/compare/compare_stats \
	t/unit/bench/load/cpu_affinity \
	t/unit/bench/load/incr_check \
	t/unit/bench/load/load_options \
	t/unit/bench/load/pace \
	t/unit/bench/load/pipeline \
	t/unit/bench/load/server_process \
	t/unit/bench/workload/client_proto \
	t/unit/bench/workload/distribution \
	t/unit/bench/workload/keyspace \
	t/unit/bench/workload/trace \
	t/unit/bench/workload/trace_table \
	t/unit/bench/workload/zipf \
	t/unit/cluster/broadcast_queue \
	t/unit/cluster/ketama \
	t/unit/cluster/member_table \
	t/unit/cluster/ring \
	t/unit/cluster/ring_entries \
	t/unit/cluster/ring_plan \
	t/unit/cluster/suspicion \
	t/unit/cluster/swim \
	t/unit/cluster/view \
	t/unit/crypto/aead \
	t/unit/crypto/hmac \
	t/unit/crypto/keyring \
	t/unit/crypto/md5 \
	t/unit/crypto/secret \
	t/unit/ctl/cli/copies_text \
	t/unit/ctl/cli/stat_query \
	t/unit/ctl/cli/stat_sample \
	t/unit/ctl/cli/text_table \
	t/unit/daemon/client/client_certs \
	t/unit/daemon/cluster/seeds \
	t/unit/daemon/http/http_conns \
	t/unit/daemon/http/http_tls_proxy \
	t/unit/daemon/os/machine_memory \
	t/unit/daemon/os/sandbox \
	t/unit/daemon/peer/cluster_conns \
	t/unit/daemon/peer/keyring_file \
	t/unit/daemon/peer/link_io \
	t/unit/daemon/peer/peer_dial \
	t/unit/daemon/persist/recovery_apply \
	t/unit/daemon/persist/vote_file \
	t/unit/daemon/persist/wal_thread \
	t/unit/daemon/persist/wal_writer \
	t/unit/disk/block_compress \
	t/unit/disk/datadir \
	t/unit/disk/quarantine \
	t/unit/disk/recovery_scan \
	t/unit/disk/recovery_scan_damage \
	t/unit/disk/recovery_scan_history \
	t/unit/disk/snapshot \
	t/unit/disk/tombstone_index \
	t/unit/disk/vfs \
	t/unit/disk/wal \
	t/unit/encoding/base64 \
	t/unit/encoding/sanitize \
	t/unit/encoding/uri \
	t/unit/membership/gossip_crypto \
	t/unit/membership/membership \
	t/unit/membership/membership_dead \
	t/unit/membership/membership_disk \
	t/unit/membership/membership_facts \
	t/unit/membership/membership_former_keys \
	t/unit/membership/membership_identity \
	t/unit/membership/membership_keys \
	t/unit/membership/membership_leave \
	t/unit/membership/membership_majority \
	t/unit/membership/membership_memfile \
	t/unit/membership/membership_quorum \
	t/unit/membership/membership_restore \
	t/unit/membership/membership_self \
	t/unit/membership/membership_series \
	t/unit/membership/membership_stand_in \
	t/unit/membership/membership_takeover \
	t/unit/membership/membership_sync \
	t/unit/membership/membership_votes \
	t/unit/membership/replay_window \
	t/unit/net/conn_evict \
	t/unit/net/connect \
	t/unit/net/datagram \
	t/unit/net/listen_addr \
	t/unit/net/listener \
	t/unit/net/napi \
	t/unit/net/stream \
	t/unit/net/stream_tls \
	t/unit/net/tls/ktls \
	t/unit/net/tls/tls \
	t/unit/net/tls/tls_untrusted \
	t/unit/node/auth/auth \
	t/unit/node/command/discovery \
	t/unit/node/command/exec_config \
	t/unit/node/command/exec_tune \
	t/unit/node/command/operator \
	t/unit/node/core/conn_table \
	t/unit/node/core/latency \
	t/unit/node/core/node \
	t/unit/node/core/replyq \
	t/unit/node/core/time_slice \
	t/unit/node/forward/flush_all \
	t/unit/node/forward/forward \
	t/unit/node/forward/forward_pull \
	t/unit/node/forward/forward_retry \
	t/unit/node/forward/mesh \
	t/unit/node/forward/mesh_faults \
	t/unit/node/peer/breaker \
	t/unit/node/peer/bulkq \
	t/unit/node/peer/link_stats \
	t/unit/node/peer/sendq \
	t/unit/node/replay \
	t/unit/node/replication/full_cluster \
	t/unit/node/replication/handoff \
	t/unit/node/replication/repair \
	t/unit/node/replication/replica_apply \
	t/unit/node/replication/replica_heat \
	t/unit/node/replication/quorum \
	t/unit/node/replication/replicate \
	t/unit/node/replication/key_filter \
	t/unit/node/replication/key_heat \
	t/unit/node/replication/request_dedup \
	t/unit/node/replication/resync \
	t/unit/node/replication/stand_in \
	t/unit/node/session/binary \
	t/unit/node/session/buffers \
	t/unit/node/session/conversations \
	t/unit/node/session/login \
	t/unit/node/session/out_of_memory \
	t/unit/node/session/redis_session \
	t/unit/node/session/session \
	t/unit/node/session/session_allocs \
	t/unit/node/session/udp_session \
	t/unit/node/session/udp_session_remote \
	t/unit/node/stats/counters \
	t/unit/node/stats/history \
	t/unit/node/stats/hit_meter \
	t/unit/node/stats/hotkeys \
	t/unit/node/stats/stats \
	t/unit/node/stats/stats_prefix \
	t/unit/node/stats/survival \
	t/unit/node/stats/sync_verdict \
	t/unit/node/stats/watch \
	t/unit/node/wal/record_convert \
	t/unit/node/wal/wal_buffer \
	t/unit/node/wal/wal_wait \
	t/unit/proto/binary \
	t/unit/proto/block \
	t/unit/proto/gossip_codec \
	t/unit/proto/login_request \
	t/unit/proto/meta \
	t/unit/proto/peer \
	t/unit/proto/record_codec \
	t/unit/proto/resp \
	t/unit/proto/text \
	t/unit/settings/memcached_errors \
	t/unit/settings/settings \
	t/unit/settings/settings_hints \
	t/unit/settings/settings_memory \
	t/unit/settings/settings_print \
	t/unit/settings/settings_set \
	t/unit/settings/settings_tls \
	t/unit/settings/write_level \
	t/unit/store/alloc_slow \
	t/unit/store/compressed_item \
	t/unit/store/compressor \
	t/unit/store/corners \
	t/unit/store/event \
	t/unit/store/evict_rank \
	t/unit/store/expire \
	t/unit/store/extend \
	t/unit/store/hlc \
	t/unit/store/item_age \
	t/unit/store/memory \
	t/unit/store/merge \
	t/unit/store/old_files \
	t/unit/store/removals \
	t/unit/store/restart \
	t/unit/store/restart_items \
	t/unit/store/short_items \
	t/unit/store/slab/hashtable \
	t/unit/store/slab/item \
	t/unit/store/slab/slab_class \
	t/unit/store/slab_automove \
	t/unit/store/standing \
	t/unit/store/store \
	t/unit/store/tiny_items \
	t/unit/store/tombstone_gc \
	t/unit/store/txn_record \
	t/unit/store/verify \
	t/unit/types/tables

t_unit_admin_admin_LDADD = $(ADMIN_UNIT)
t_unit_admin_admin_cluster_LDADD = $(ADMIN_UNIT)
t_unit_admin_admin_events_LDADD = $(ADMIN_UNIT)
t_unit_admin_admin_keys_LDADD = $(ADMIN_UNIT)
t_unit_admin_admin_metrics_LDADD = $(ADMIN_UNIT)
t_unit_base_buf_LDADD = $(BASE_UNIT)
t_unit_base_clock_LDADD = $(BASE_UNIT)
t_unit_base_err_LDADD = $(BASE_UNIT)
t_unit_base_hash_LDADD = $(BASE_UNIT)
t_unit_base_hist_LDADD = $(BASE_UNIT)
t_unit_base_json_LDADD = $(BASE_UNIT)
t_unit_base_log_LDADD = $(BASE_UNIT)
t_unit_base_nearest_LDADD = $(BASE_UNIT)
t_unit_base_num_LDADD = $(BASE_UNIT)
t_unit_base_panic_LDADD = $(BASE_UNIT)
t_unit_base_rng_LDADD = $(BASE_UNIT)
t_unit_base_vm_LDADD = $(BASE_UNIT)
t_unit_bench_compare_compare_options_LDADD = $(BENCH_UNIT)
t_unit_bench_compare_compare_stats_LDADD = $(BENCH_UNIT)
t_unit_bench_load_cpu_affinity_LDADD = $(BENCH_UNIT)
t_unit_bench_load_incr_check_LDADD = $(BENCH_UNIT)
t_unit_bench_load_load_options_LDADD = $(BENCH_UNIT)
t_unit_bench_load_pace_LDADD = $(BENCH_UNIT)
t_unit_bench_load_pipeline_LDADD = $(BENCH_UNIT)
t_unit_bench_load_server_process_LDADD = $(BENCH_UNIT)
t_unit_bench_workload_client_proto_LDADD = $(BENCH_UNIT)
t_unit_bench_workload_distribution_LDADD = $(BENCH_UNIT)
t_unit_bench_workload_keyspace_LDADD = $(BENCH_UNIT)
t_unit_bench_workload_trace_LDADD = $(BENCH_UNIT)
t_unit_bench_workload_trace_table_LDADD = $(BENCH_UNIT)
t_unit_bench_workload_zipf_LDADD = $(BENCH_UNIT)
t_unit_cluster_broadcast_queue_LDADD = $(CLUSTER_UNIT)
t_unit_cluster_ketama_LDADD = $(CLUSTER_UNIT)
t_unit_cluster_member_table_LDADD = $(CLUSTER_UNIT)
t_unit_cluster_ring_LDADD = $(CLUSTER_UNIT)
t_unit_cluster_ring_entries_LDADD = $(CLUSTER_UNIT)
t_unit_cluster_ring_plan_LDADD = $(CLUSTER_UNIT)
t_unit_cluster_suspicion_LDADD = $(CLUSTER_UNIT)
t_unit_cluster_swim_LDADD = $(CLUSTER_UNIT)
t_unit_cluster_view_LDADD = $(CLUSTER_UNIT)
t_unit_crypto_aead_LDADD = $(BASE_UNIT)
t_unit_crypto_hmac_LDADD = $(BASE_UNIT)
t_unit_crypto_md5_LDADD = $(BASE_UNIT)
t_unit_crypto_secret_LDADD = $(BASE_UNIT)
t_unit_ctl_cli_copies_text_LDADD = $(CTL_UNIT)
t_unit_ctl_cli_stat_query_LDADD = $(CTL_UNIT)
t_unit_ctl_cli_stat_sample_LDADD = $(CTL_UNIT)
t_unit_ctl_cli_text_table_LDADD = $(CTL_UNIT)
t_unit_daemon_client_client_certs_LDADD = libtest.a $(DAEMON_UNIT)
t_unit_daemon_client_client_certs_SOURCES = \
	src/daemon/client/client_certs.c \
	src/daemon/client/client_certs.h \
	src/daemon/os/startup_warnings.c \
	t/unit/daemon/client/client_certs.c
t_unit_daemon_http_http_conns_LDADD = $(DAEMON_UNIT)
t_unit_daemon_http_http_conns_SOURCES = \
	src/daemon/http/http_conns.c \
	src/daemon/http/http_conns.h \
	t/unit/daemon/http/http_conns.c
t_unit_daemon_http_http_tls_proxy_LDADD = $(DAEMON_UNIT)
t_unit_daemon_http_http_tls_proxy_SOURCES = \
	src/daemon/http/http_tls_proxy.c \
	src/daemon/http/http_tls_proxy.h \
	src/daemon/os/thread.c \
	src/daemon/os/thread.h \
	t/unit/daemon/http/http_tls_proxy.c
t_unit_daemon_peer_keyring_file_LDADD = $(TYPES_LIBS) $(CRYPTO_LIBS) $(CRITERION_LIBS)
t_unit_daemon_peer_keyring_file_SOURCES = \
	src/daemon/os/small_file.c \
	src/daemon/os/small_file.h \
	src/daemon/peer/keyring_file.c \
	t/unit/daemon/peer/keyring_file.c
t_unit_daemon_peer_peer_dial_LDADD = libtest.a $(DAEMON_UNIT)
t_unit_daemon_peer_peer_dial_SOURCES = \
	src/daemon/os/small_file.c \
	src/daemon/os/small_file.h \
	src/daemon/peer/keyring_file.c \
	src/daemon/peer/node_addr.c \
	src/daemon/peer/peer_auth.c \
	src/daemon/peer/peer_dial.c \
	t/unit/daemon/peer/peer_dial.c
t_unit_encoding_base64_LDADD = $(BASE_UNIT)
t_unit_encoding_sanitize_LDADD = $(BASE_UNIT)
t_unit_encoding_uri_LDADD = $(BASE_UNIT)
t_unit_net_conn_evict_LDADD = $(BASE_UNIT)

t_unit_crypto_keyring_LDADD = $(TYPES_UNIT)
t_unit_daemon_cluster_seeds_LDADD = $(DAEMON_UNIT) $(RESOLV_LIBS)
t_unit_daemon_cluster_seeds_SOURCES = \
	src/daemon/cluster/seed_lookup.c \
	src/daemon/cluster/seed_lookup.h \
	src/daemon/cluster/seeds.c \
	src/daemon/cluster/seeds.h \
	src/daemon/os/small_file.c \
	src/daemon/os/small_file.h \
	src/daemon/os/thread.c \
	src/daemon/os/thread.h \
	src/daemon/peer/node_addr.c \
	src/daemon/peer/node_addr.h \
	t/unit/daemon/cluster/seeds.c
t_unit_daemon_os_machine_memory_LDADD = $(DAEMON_UNIT)
t_unit_daemon_os_machine_memory_SOURCES = \
	src/daemon/os/machine_memory.c \
	src/daemon/os/machine_memory.h \
	src/daemon/os/small_file.c \
	src/daemon/os/small_file.h \
	t/unit/daemon/os/machine_memory.c
t_unit_daemon_os_sandbox_LDADD = $(DAEMON_UNIT) $(SECCOMP_LIBS)
t_unit_daemon_os_sandbox_SOURCES = \
	src/daemon/os/sandbox.c \
	src/daemon/os/sandbox.h \
	t/unit/daemon/os/sandbox.c
t_unit_daemon_peer_cluster_conns_LDADD = libtest.a $(DAEMON_UNIT)
t_unit_daemon_peer_cluster_conns_SOURCES = \
	src/daemon/os/small_file.c \
	src/daemon/os/small_file.h \
	src/daemon/os/thread.c \
	src/daemon/peer/cluster_conn.c \
	src/daemon/peer/cluster_conns.c \
	src/daemon/peer/keyring_file.c \
	src/daemon/peer/node_addr.c \
	src/daemon/peer/node_addr.h \
	src/daemon/peer/peer_auth.c \
	src/daemon/peer/tls_handshakes.c \
	t/unit/daemon/peer/cluster_conns.c
t_unit_daemon_peer_link_io_LDADD = $(DAEMON_UNIT)
t_unit_daemon_peer_link_io_SOURCES = \
	src/daemon/os/logger.c \
	src/daemon/os/logger.h \
	src/daemon/os/small_file.c \
	src/daemon/os/small_file.h \
	src/daemon/os/thread.c \
	src/daemon/os/thread.h \
	src/daemon/peer/keyring_file.c \
	src/daemon/peer/link_io.c \
	src/daemon/peer/link_io.h \
	src/daemon/peer/peer_auth.c \
	src/daemon/peer/peer_dial.c \
	src/daemon/peer/peer_dial.h \
	src/node/peer/link_stats.c \
	src/node/peer/link_stats.h \
	t/unit/daemon/peer/link_io.c
t_unit_daemon_persist_recovery_apply_LDADD = libtest.a libdisk.a $(NODE_LIBS) $(CRITERION_LIBS)
t_unit_daemon_persist_recovery_apply_SOURCES = \
	src/daemon/persist/recovery_apply.c \
	src/daemon/persist/recovery_apply.h \
	src/daemon/persist/snapshot_scan.c \
	src/daemon/persist/snapshot_scan.h \
	t/unit/daemon/persist/recovery_apply.c
t_unit_daemon_persist_vote_file_LDADD = libtest.a libdisk.a $(NODE_LIBS) $(CRITERION_LIBS)
t_unit_daemon_persist_vote_file_SOURCES = \
	src/daemon/os/thread.c \
	src/daemon/os/thread.h \
	src/daemon/persist/vote_file.c \
	src/daemon/persist/vote_file.h \
	t/unit/daemon/persist/vote_file.c
t_unit_daemon_persist_wal_thread_LDADD = libtest.a libdisk.a $(NODE_LIBS) $(CRITERION_LIBS)
t_unit_daemon_persist_wal_thread_SOURCES = \
	src/daemon/os/thread.c \
	src/daemon/os/thread.h \
	src/daemon/persist/ring_file.c \
	src/daemon/persist/ring_file.h \
	src/daemon/persist/wal_errors.c \
	src/daemon/persist/wal_thread.c \
	src/daemon/persist/wal_thread.h \
	src/daemon/persist/wal_writer.c \
	src/daemon/persist/wal_writer.h \
	src/daemon/persist/wal_writer_impl.h \
	t/unit/daemon/persist/wal_thread.c
t_unit_daemon_persist_wal_writer_LDADD = libtest.a libdisk.a $(NODE_LIBS) $(CRITERION_LIBS)
t_unit_daemon_persist_wal_writer_SOURCES = \
	src/daemon/persist/wal_errors.c \
	src/daemon/persist/wal_writer.c \
	src/daemon/persist/wal_writer.h \
	src/daemon/persist/wal_writer_impl.h \
	t/unit/daemon/persist/wal_writer.c
t_unit_disk_block_compress_LDADD = $(DISK_UNIT)
t_unit_disk_datadir_LDADD = $(DISK_UNIT)
t_unit_disk_quarantine_LDADD = $(DISK_UNIT)
t_unit_disk_recovery_scan_LDADD = $(DISK_UNIT)
t_unit_disk_recovery_scan_damage_LDADD = $(DISK_UNIT)
t_unit_disk_recovery_scan_history_LDADD = $(DISK_UNIT)
t_unit_disk_snapshot_LDADD = $(DISK_UNIT)
t_unit_disk_tombstone_index_LDADD = $(DISK_UNIT)
t_unit_disk_vfs_LDADD = $(DISK_UNIT)
t_unit_disk_wal_LDADD = $(DISK_UNIT)
t_unit_membership_gossip_crypto_LDADD = $(NODE_UNIT)
t_unit_membership_membership_LDADD = $(NODE_UNIT)
t_unit_membership_membership_dead_LDADD = $(NODE_UNIT)
t_unit_membership_membership_disk_LDADD = $(NODE_UNIT)
t_unit_membership_membership_facts_LDADD = $(NODE_UNIT)
t_unit_membership_membership_former_keys_LDADD = $(NODE_UNIT)
t_unit_membership_membership_identity_LDADD = $(NODE_UNIT)
t_unit_membership_membership_keys_LDADD = $(NODE_UNIT)
t_unit_membership_membership_leave_LDADD = $(NODE_UNIT)
t_unit_membership_membership_majority_LDADD = $(NODE_UNIT)
t_unit_membership_membership_memfile_LDADD = $(NODE_UNIT)
t_unit_membership_membership_quorum_LDADD = $(NODE_UNIT)
t_unit_membership_membership_restore_LDADD = $(NODE_UNIT)
t_unit_membership_membership_self_LDADD = $(NODE_UNIT)
t_unit_membership_membership_series_LDADD = $(NODE_UNIT)
t_unit_membership_membership_stand_in_LDADD = $(NODE_UNIT)
t_unit_membership_membership_takeover_LDADD = $(NODE_UNIT)
t_unit_membership_membership_sync_LDADD = $(NODE_UNIT)
t_unit_membership_membership_votes_LDADD = $(NODE_UNIT)
t_unit_membership_replay_window_LDADD = $(NODE_UNIT)
t_unit_net_connect_LDADD = $(NET_UNIT)
t_unit_net_datagram_LDADD = $(NET_UNIT)
t_unit_net_listen_addr_LDADD = $(NET_UNIT)
t_unit_net_listener_LDADD = $(NET_UNIT)
t_unit_net_napi_LDADD = $(NET_UNIT)
t_unit_net_stream_LDADD = $(NET_UNIT)
t_unit_net_stream_tls_LDADD = $(NET_UNIT)
t_unit_net_tls_ktls_LDADD = $(NET_UNIT)
t_unit_net_tls_tls_LDADD = libtest.a $(NET_UNIT)
t_unit_net_tls_tls_untrusted_LDADD = libtest.a $(NET_UNIT)
t_unit_node_auth_auth_LDADD = $(NODE_UNIT)
t_unit_node_command_discovery_LDADD = $(NODE_UNIT)
t_unit_node_command_exec_config_LDADD = $(NODE_UNIT)
t_unit_node_command_exec_tune_LDADD = $(NODE_UNIT)
t_unit_node_command_operator_LDADD = $(NODE_UNIT)
t_unit_node_core_conn_table_LDADD = $(NODE_UNIT)
t_unit_node_core_latency_LDADD = $(NODE_UNIT)
t_unit_node_core_node_LDADD = $(NODE_UNIT)
t_unit_node_core_replyq_LDADD = $(NODE_UNIT)
t_unit_node_core_time_slice_LDADD = $(NODE_UNIT)
t_unit_node_forward_flush_all_LDADD = $(NODE_UNIT)
t_unit_node_forward_forward_LDADD = $(NODE_UNIT)
t_unit_node_forward_forward_pull_LDADD = $(NODE_UNIT)
t_unit_node_forward_forward_retry_LDADD = $(NODE_UNIT)
t_unit_node_forward_mesh_LDADD = $(NODE_UNIT)
t_unit_node_forward_mesh_faults_LDADD = $(NODE_UNIT)
t_unit_node_peer_breaker_LDADD = $(NODE_UNIT)
t_unit_node_peer_bulkq_LDADD = $(NODE_UNIT)
t_unit_node_peer_link_stats_LDADD = $(NODE_UNIT)
t_unit_node_peer_sendq_LDADD = $(NODE_UNIT)
t_unit_node_replay_LDADD = $(NODE_UNIT)
t_unit_node_replication_full_cluster_LDADD = $(NODE_UNIT)
t_unit_node_replication_handoff_LDADD = $(NODE_UNIT)
t_unit_node_replication_repair_LDADD = $(NODE_UNIT)
t_unit_node_replication_replica_apply_LDADD = $(NODE_UNIT)
t_unit_node_replication_replica_heat_LDADD = $(NODE_UNIT)
t_unit_node_replication_quorum_LDADD = $(NODE_UNIT)
t_unit_node_replication_replicate_LDADD = $(NODE_UNIT)
t_unit_node_replication_key_filter_LDADD = $(NODE_UNIT)
t_unit_node_replication_key_heat_LDADD = $(NODE_UNIT)
t_unit_node_replication_request_dedup_LDADD = $(NODE_UNIT)
t_unit_node_replication_resync_LDADD = $(NODE_UNIT)
t_unit_node_replication_stand_in_LDADD = $(NODE_UNIT)
t_unit_node_session_binary_LDADD = $(NODE_UNIT)
t_unit_node_session_buffers_LDADD = $(NODE_UNIT)
t_unit_node_session_conversations_LDADD = $(NODE_UNIT)
t_unit_node_session_login_LDADD = $(NODE_UNIT)
t_unit_node_session_out_of_memory_LDADD = $(NODE_UNIT)
t_unit_node_session_redis_session_LDADD = $(NODE_UNIT)
t_unit_node_session_session_LDADD = $(NODE_UNIT)
t_unit_node_session_session_allocs_LDADD = $(NODE_UNIT)
t_unit_node_session_session_allocs_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc
t_unit_node_session_udp_session_LDADD = $(NODE_UNIT)
t_unit_node_session_udp_session_remote_LDADD = $(NODE_UNIT)
t_unit_node_stats_counters_LDADD = $(NODE_UNIT)
t_unit_node_stats_history_LDADD = $(NODE_UNIT) -lm
t_unit_node_stats_hit_meter_LDADD = $(NODE_UNIT) -lm
t_unit_node_stats_hotkeys_LDADD = $(NODE_UNIT) -lm
t_unit_node_stats_stats_LDADD = $(NODE_UNIT)
t_unit_node_stats_stats_prefix_LDADD = $(NODE_UNIT)
t_unit_node_stats_survival_LDADD = $(NODE_UNIT) -lm
t_unit_node_stats_sync_verdict_LDADD = $(NODE_UNIT)
t_unit_node_stats_watch_LDADD = $(NODE_UNIT)
t_unit_node_wal_record_convert_LDADD = $(NODE_UNIT)
t_unit_node_wal_wal_buffer_LDADD = $(NODE_UNIT)
t_unit_node_wal_wal_wait_LDADD = $(NODE_UNIT)
t_unit_proto_binary_LDADD = $(PROTO_UNIT)
t_unit_proto_block_LDADD = $(PROTO_UNIT)
t_unit_proto_gossip_codec_LDADD = $(PROTO_UNIT)
t_unit_proto_login_request_LDADD = $(PROTO_UNIT)
t_unit_proto_meta_LDADD = $(PROTO_UNIT)
t_unit_proto_peer_LDADD = $(PROTO_UNIT)
t_unit_proto_record_codec_LDADD = $(PROTO_UNIT)
t_unit_proto_resp_LDADD = $(PROTO_UNIT)
t_unit_proto_text_LDADD = $(PROTO_UNIT)
t_unit_settings_memcached_errors_LDADD = $(TYPES_UNIT)
t_unit_settings_settings_LDADD = $(TYPES_UNIT)
t_unit_settings_settings_hints_LDADD = $(TYPES_UNIT)
t_unit_settings_settings_memory_LDADD = $(TYPES_UNIT)
t_unit_settings_settings_print_LDADD = $(TYPES_UNIT)
t_unit_settings_settings_set_LDADD = $(TYPES_UNIT)
t_unit_settings_settings_tls_LDADD = $(TYPES_UNIT)
t_unit_settings_write_level_LDADD = $(TYPES_UNIT)
t_unit_store_alloc_slow_LDADD = $(STORE_UNIT)
t_unit_store_compressed_item_LDADD = $(STORE_UNIT)
t_unit_store_compressor_LDADD = $(STORE_UNIT)
t_unit_store_corners_LDADD = $(STORE_UNIT)
t_unit_store_event_LDADD = $(STORE_UNIT)
t_unit_store_evict_rank_LDADD = $(STORE_UNIT)
t_unit_store_expire_LDADD = $(STORE_UNIT)
t_unit_store_extend_LDADD = $(STORE_UNIT)
t_unit_store_hlc_LDADD = $(STORE_UNIT)
t_unit_store_item_age_LDADD = $(STORE_UNIT)
t_unit_store_memory_LDADD = $(STORE_UNIT)
t_unit_store_merge_LDADD = $(STORE_UNIT)
t_unit_store_old_files_LDADD = $(STORE_UNIT)
t_unit_store_removals_LDADD = $(NODE_UNIT)
t_unit_store_restart_LDADD = $(STORE_UNIT)
t_unit_store_restart_items_LDADD = $(STORE_UNIT)
t_unit_store_short_items_LDADD = $(STORE_UNIT)
t_unit_store_slab_automove_LDADD = $(STORE_UNIT)
t_unit_store_slab_hashtable_LDADD = $(STORE_UNIT)
t_unit_store_slab_item_LDADD = $(STORE_UNIT)
t_unit_store_slab_slab_class_LDADD = $(STORE_UNIT)
t_unit_store_standing_LDADD = $(STORE_UNIT)
t_unit_store_store_LDADD = $(STORE_UNIT)
t_unit_store_tiny_items_LDADD = $(STORE_UNIT)
t_unit_store_tombstone_gc_LDADD = $(STORE_UNIT)
t_unit_store_txn_record_LDADD = $(STORE_UNIT)
t_unit_store_verify_LDADD = $(STORE_UNIT)
t_unit_types_tables_LDADD = $(TYPES_UNIT)

# --- simulations, stress and fuzz: plain programs ----------------------------

# The model checker is slow under sanitizers, and t/sim/nodes runs the same code.
if !SANITIZERS
MODEL_TESTS = t/model/leases t/model/places
endif
SIM_TESTS = $(MODEL_TESTS) \
	t/sim/disk \
	t/sim/members \
	t/sim/nodes \
	t/sim/scale \
	t/sim/sessions

# Control itself, with a swim of its own; of few nodes there are few rings, which are made once.
t_model_leases_LDFLAGS = \
	-Wl,--wrap=voter_answer,--wrap=voter_conflicts,--wrap=voter_grant \
	-Wl,--wrap=voter_next_epoch,--wrap=lease_granted,--wrap=ring_plan_is_majority
t_model_leases_LDADD = $(NODE_LIBS)
t_model_leases_SOURCES = \
	t/model/leases.c \
	t/model/leases_node.c \
	t/model/leases_world.h

t_model_places_LDFLAGS = -Wl,--wrap=ring_new,--wrap=view_gains,--wrap=view_has_orphans
t_model_places_LDADD = $(NODE_LIBS)
t_model_places_SOURCES = \
	t/model/consensus_model.c \
	t/model/consensus_model.h \
	t/model/explore.c \
	t/model/initial_state.h \
	t/model/random_walk.c \
	t/model/state.c \
	t/model/swim_model.c \
	t/model/swim_model.h \
	t/model/transitions.c \
	t/model/unverified.c \
	t/model/workers.c \
	t/model/workers.h \
	t/model/world.c \
	t/model/world.h

# The daemon's own threads go their ways in turns, in the middle of each other's calls.
t_sim_disk_LDFLAGS = \
	-Wl,--wrap=clock_now,--wrap=log_line,--wrap=wal_buffer_read,--wrap=store_flush_state \
	-Wl,--wrap=snapshot_begin,--wrap=snapshot_add,--wrap=datadir_set_behind \
	-Wl,--wrap=datadir_clean,--wrap=wal_append,--wrap=wal_sync,--wrap=tombstone_index_add \
	-Wl,--wrap=replicate_delete,--wrap=store_next_evicted,--wrap=execute \
	-Wl,--wrap=execute_reserve,--wrap=execute_starved,--wrap=wal_wait_reject
t_sim_disk_LDADD = libtest.a libdisk.a $(NODE_LIBS)
t_sim_disk_SOURCES = \
	src/daemon/persist/recovery_apply.c \
	src/daemon/persist/recovery_apply.h \
	src/daemon/persist/snapshot_scan.c \
	src/daemon/persist/snapshot_scan.h \
	src/daemon/persist/wal_errors.c \
	src/daemon/persist/wal_writer.c \
	src/daemon/persist/wal_writer.h \
	src/daemon/persist/wal_writer_impl.h \
	t/sim/disk.c \
	t/sim/persist/durability_model.c \
	t/sim/persist/durability_model.h \
	t/sim/persist/persist_clients.c \
	t/sim/persist/persist_mutants.c \
	t/sim/persist/persist_node.c \
	t/sim/persist/persist_requests.c \
	t/sim/persist/persist_sim.c \
	t/sim/persist/persist_sim.h

t_sim_members_LDADD = libproto.a $(CLUSTER_LIBS) -lm
t_sim_members_SOURCES = \
	t/sim/engine/event_queue.c \
	t/sim/engine/event_queue.h \
	t/sim/engine/process_pool.c \
	t/sim/engine/process_pool.h \
	t/sim/members.c \
	t/sim/swim/invariants.c \
	t/sim/swim/invariants.h \
	t/sim/swim/member_cache.c \
	t/sim/swim/sim_latency.c \
	t/sim/swim/sim_latency.h \
	t/sim/swim/swim_cluster.c \
	t/sim/swim/swim_cluster.h \
	t/sim/swim/swim_faults.c \
	t/sim/swim/swim_faults.h \
	t/sim/swim/swim_metrics.c \
	t/sim/swim/swim_metrics.h \
	t/sim/swim/swim_trial.c \
	t/sim/swim/swim_trial.h

# The simulator wraps these functions to observe the nodes and to inject mutants.
t_sim_nodes_LDFLAGS = \
	-Wl,--wrap=execute,--wrap=request_dedup_add,--wrap=membership_self_step \
	-Wl,--wrap=replica_wait_hold,--wrap=replica_wait_hold_peer,--wrap=replicate_change \
	-Wl,--wrap=replica_apply_records,--wrap=resync_on_page,--wrap=request_dedup_find \
	-Wl,--wrap=store_verify,--wrap=store_mark_unverified,--wrap=store_merge \
	-Wl,--wrap=store_merge_lock,--wrap=store_decline,--wrap=store_drop_outdated \
	-Wl,--wrap=replicate_miss \
	-Wl,--wrap=store_drop_unverified,--wrap=item_lock_remove,--wrap=tombstone_gc_judge \
	-Wl,--wrap=view_quorum_follow,--wrap=peer_write_resync,--wrap=tombstone_gc_note_item
t_sim_nodes_LDADD = $(NODE_LIBS)
t_sim_nodes_SOURCES = \
	t/sim/cluster/background.c \
	t/sim/cluster/background.h \
	t/sim/cluster/cache_aside.c \
	t/sim/cluster/cache_aside.h \
	t/sim/cluster/convergence.c \
	t/sim/cluster/exactness.c \
	t/sim/cluster/exactness.h \
	t/sim/cluster/failover_times.c \
	t/sim/cluster/failover_times.h \
	t/sim/cluster/fault_inject.c \
	t/sim/cluster/fault_plan.c \
	t/sim/cluster/fault_plan.h \
	t/sim/cluster/full_cache.c \
	t/sim/cluster/full_cache.h \
	t/sim/cluster/history.c \
	t/sim/cluster/history.h \
	t/sim/cluster/history_check.c \
	t/sim/cluster/history_check.h \
	t/sim/cluster/host_disk.c \
	t/sim/cluster/host_disk.h \
	t/sim/cluster/host_events.c \
	t/sim/cluster/inventory.c \
	t/sim/cluster/key_log.c \
	t/sim/cluster/key_log.h \
	t/sim/cluster/key_probes.c \
	t/sim/cluster/key_rotation.c \
	t/sim/cluster/linear_steps.c \
	t/sim/cluster/linear_steps.h \
	t/sim/cluster/linearizability.c \
	t/sim/cluster/linearizability.h \
	t/sim/cluster/load_plan.c \
	t/sim/cluster/mutants.c \
	t/sim/cluster/mutants.h \
	t/sim/cluster/node_probes.c \
	t/sim/cluster/partition_check.c \
	t/sim/cluster/partition_check.h \
	t/sim/cluster/partition_log.c \
	t/sim/cluster/partition_log.h \
	t/sim/cluster/partition_plan.c \
	t/sim/cluster/quorum_mutants.c \
	t/sim/cluster/run.c \
	t/sim/cluster/run.h \
	t/sim/cluster/run_impl.h \
	t/sim/cluster/run_options.c \
	t/sim/cluster/run_options.h \
	t/sim/cluster/seed_search.c \
	t/sim/cluster/seed_search.h \
	t/sim/cluster/sim_client.c \
	t/sim/cluster/sim_client.h \
	t/sim/cluster/sim_conn.c \
	t/sim/cluster/sim_conn.h \
	t/sim/cluster/sim_host.c \
	t/sim/cluster/sim_host.h \
	t/sim/cluster/sim_protocol.c \
	t/sim/cluster/sim_protocol.h \
	t/sim/cluster/sync_check.c \
	t/sim/cluster/value.c \
	t/sim/cluster/value.h \
	t/sim/engine/sim_clock.c \
	t/sim/engine/sim_clock.h \
	t/sim/engine/sim_network.c \
	t/sim/engine/sim_network.h \
	t/sim/engine/sim_tcp.c \
	t/sim/engine/sim_tcp.h \
	t/sim/nodes.c
EXTRA_DIST += \
	t/sim/seeds

t_sim_scale_LDFLAGS = -Wl,--wrap=ring_new
t_sim_scale_LDADD = $(NODE_LIBS)
t_sim_scale_SOURCES = \
	t/sim/engine/event_queue.c \
	t/sim/engine/event_queue.h \
	t/sim/large/large_cluster.c \
	t/sim/large/large_cluster.h \
	t/sim/scale.c \
	t/sim/swim/member_cache.c

t_sim_sessions_LDADD = $(TEST_LIBS)
t_sim_sessions_SOURCES = \
	t/sim/session/session_model.c \
	t/sim/session/session_script.c \
	t/sim/session/session_script.h \
	t/sim/sessions.c

STRESS_TESTS = \
	t/stress/compressor \
	t/stress/growth \
	t/stress/mailbox \
	t/stress/spin \
	t/stress/store \
	t/stress/wal_buffer \
	t/stress/watch

t_stress_compressor_LDADD = $(STORE_LIBS)
t_stress_growth_LDADD = $(STORE_LIBS)
t_stress_mailbox_LDADD = $(NET_LIBS)
t_stress_store_LDADD = $(STORE_LIBS)
t_stress_spin_LDADD = $(BASE_LIBS)
t_stress_wal_buffer_LDADD = $(NODE_LIBS)
t_stress_watch_LDADD = $(NODE_LIBS)

# Each target is t/fuzz/NAME.c with its corpus t/fuzz/corpus/NAME/.  `make check`
# replays the corpora with any compiler, `make fuzz` searches with clang.
FUZZ_TESTS = \
	t/fuzz/admin \
	t/fuzz/answers \
	t/fuzz/binary \
	t/fuzz/blocks \
	t/fuzz/datadir \
	t/fuzz/dictionary \
	t/fuzz/gossip \
	t/fuzz/keyring \
	t/fuzz/link \
	t/fuzz/logins \
	t/fuzz/members \
	t/fuzz/meta \
	t/fuzz/packets \
	t/fuzz/peer \
	t/fuzz/recall \
	t/fuzz/record \
	t/fuzz/redis \
	t/fuzz/resp \
	t/fuzz/sealed \
	t/fuzz/serve \
	t/fuzz/session \
	t/fuzz/settings \
	t/fuzz/strangers \
	t/fuzz/tail \
	t/fuzz/text \
	t/fuzz/trace

BENCH_FUZZ = libbench.a libnet.a $(PROTO_LIBS) $(EV_LIBS) $(SSL_LIBS)

t_fuzz_admin_SOURCES = t/fuzz/replay.c t/fuzz/admin.c
t_fuzz_admin_LDADD = $(ADMIN_LIBS) $(TYPES_LIBS)
t_fuzz_answers_SOURCES = t/fuzz/replay.c t/fuzz/answers.c
t_fuzz_answers_LDADD = $(BENCH_FUZZ)
t_fuzz_blocks_SOURCES = t/fuzz/replay.c t/fuzz/blocks.c
t_fuzz_blocks_LDADD = libtest.a $(DISK_LIBS)
t_fuzz_datadir_SOURCES = t/fuzz/replay.c t/fuzz/datadir.c
t_fuzz_datadir_LDADD = libtest.a $(DISK_LIBS)
t_fuzz_dictionary_SOURCES = t/fuzz/replay.c t/fuzz/dictionary.c
t_fuzz_dictionary_LDADD = $(STORE_LIBS)
t_fuzz_gossip_SOURCES = t/fuzz/replay.c t/fuzz/gossip.c
t_fuzz_gossip_LDADD = $(PROTO_LIBS)
t_fuzz_keyring_SOURCES = t/fuzz/replay.c t/fuzz/keyring.c
t_fuzz_keyring_LDADD = $(PROTO_LIBS) $(CRYPTO_LIBS)
t_fuzz_link_SOURCES = t/fuzz/replay.c t/fuzz/link.c
t_fuzz_link_LDADD = $(TEST_LIBS)
t_fuzz_logins_SOURCES = t/fuzz/replay.c t/fuzz/logins.c
t_fuzz_logins_LDADD = $(TEST_LIBS)
t_fuzz_members_SOURCES = t/fuzz/replay.c t/fuzz/members.c
t_fuzz_members_LDADD = $(TEST_LIBS)
t_fuzz_meta_SOURCES = t/fuzz/replay.c t/fuzz/meta.c
t_fuzz_meta_LDADD = $(PROTO_LIBS)
t_fuzz_packets_SOURCES = t/fuzz/replay.c t/fuzz/packets.c
t_fuzz_packets_LDADD = $(TEST_LIBS)
t_fuzz_peer_SOURCES = t/fuzz/replay.c t/fuzz/peer.c
t_fuzz_peer_LDADD = $(PROTO_LIBS)
t_fuzz_recall_SOURCES = t/fuzz/replay.c t/fuzz/recall.c
t_fuzz_recall_LDADD = libtest.a $(DISK_LIBS)
t_fuzz_record_SOURCES = t/fuzz/replay.c t/fuzz/record.c
t_fuzz_record_LDADD = $(PROTO_LIBS)
t_fuzz_redis_SOURCES = t/fuzz/replay.c t/fuzz/redis.c
t_fuzz_redis_LDADD = $(TEST_LIBS)
t_fuzz_resp_SOURCES = t/fuzz/replay.c t/fuzz/resp.c
t_fuzz_resp_LDADD = $(PROTO_LIBS)
t_fuzz_sealed_SOURCES = t/fuzz/replay.c t/fuzz/sealed.c
t_fuzz_sealed_LDADD = $(TEST_LIBS)
t_fuzz_serve_SOURCES = t/fuzz/replay.c t/fuzz/serve.c
t_fuzz_serve_CPPFLAGS = $(AM_CPPFLAGS) -DREPLAY_SLOW=1
t_fuzz_serve_LDADD = $(TEST_LIBS)
t_fuzz_session_SOURCES = t/fuzz/replay.c t/fuzz/session.c
t_fuzz_session_LDADD = $(TEST_LIBS)
t_fuzz_settings_SOURCES = t/fuzz/replay.c t/fuzz/settings.c
t_fuzz_settings_LDADD = $(PROTO_LIBS)
t_fuzz_strangers_SOURCES = t/fuzz/replay.c t/fuzz/strangers.c
t_fuzz_strangers_LDADD = $(TEST_LIBS)
t_fuzz_tail_SOURCES = t/fuzz/replay.c t/fuzz/tail.c src/daemon/memfile_tail.c
t_fuzz_tail_LDADD = libproto.a $(STORE_LIBS)
t_fuzz_text_SOURCES = t/fuzz/replay.c t/fuzz/text.c
t_fuzz_text_LDADD = $(PROTO_LIBS)
t_fuzz_trace_SOURCES = t/fuzz/replay.c t/fuzz/trace.c
t_fuzz_trace_LDADD = $(BENCH_FUZZ)
t_fuzz_binary_SOURCES = t/fuzz/replay.c t/fuzz/binary.c
t_fuzz_binary_LDADD = $(PROTO_LIBS)

# --- the daemon on real sockets ---------------------------------------------

SYSTEM_TESTS = \
	t/system/abuse.py \
	t/system/access.py \
	t/system/aside.py \
	t/system/auth.py \
	t/system/binary.py \
	t/system/clients.py \
	t/system/compression.py \
	t/system/convert.py \
	t/system/crawler.py \
	t/system/ctl.py \
	t/system/ctl_habits.py \
	t/system/defaults.py \
	t/system/drop_in.py \
	t/system/drop_in_memory.py \
	t/system/fairness.py \
	t/system/geometry.py \
	t/system/handover.py \
	t/system/http_api.py \
	t/system/http_contract.py \
	t/system/inside.py \
	t/system/limits.py \
	t/system/live_settings.py \
	t/system/memory_file.py \
	t/system/memory_guard.py \
	t/system/meta.py \
	t/system/options.py \
	t/system/persist.py \
	t/system/recipes.py \
	t/system/privileges.py \
	t/system/process.py \
	t/system/resp.py \
	t/system/sandbox.py \
	t/system/settings.py \
	t/system/shell.py \
	t/system/slabs.py \
	t/system/stats.py \
	t/system/stats_page.py \
	t/system/text.py \
	t/system/tls.py \
	t/system/tools.py \
	t/system/traps.py \
	t/system/traps_server.py \
	t/system/twin.py \
	t/system/udp.py \
	t/system/warm.py \
	t/system/watch.py \
	t/system/ways.py \
	$(AROUND_TESTS)

# What stands around a node: load, pages, rules for alarms.
AROUND_TESTS = \
	t/package/installed \
	t/system/bench.py \
	t/system/chart.py \
	t/system/compare.py \
	t/system/containers.py \
	t/system/dashboard.py \
	t/system/monitoring.py \
	t/system/performance.py \
	t/system/rules.py \
	t/system/soak.py

# --- several daemons ---------------------------------------------------------

CLUSTER_TESTS = \
	t/cluster/absences.py \
	t/cluster/addresses.py \
	t/cluster/alone.py \
	t/cluster/basics.py \
	t/cluster/clients.py \
	t/cluster/clocks.py \
	t/cluster/copies.py \
	t/cluster/deaths.py \
	t/cluster/differential.py \
	t/cluster/examples.py \
	t/cluster/faults.py \
	t/cluster/hot.py \
	t/cluster/joins.py \
	t/cluster/keys.py \
	t/cluster/links.py \
	t/cluster/memory.py \
	t/cluster/names.py \
	t/cluster/network.py \
	t/cluster/manual.py \
	t/cluster/operators.py \
	t/cluster/partitions.py \
	t/cluster/quorum.py \
	t/cluster/recipe.py \
	t/cluster/recovery.py \
	t/cluster/restart.py \
	t/cluster/restore.py \
	t/cluster/returns.py \
	t/cluster/security.py \
	t/cluster/settings.py \
	t/cluster/slow.py \
	t/cluster/stop_disk.py \
	t/cluster/stops.py \
	t/cluster/strangers.py \
	t/cluster/survival.py

# --- the guard on costs can fail ----------------------------------------------

COST_TESTS = \
	t/cost/guard.py

# --- lint -------------------------------------------------------------------

LINT_TESTS = \
	t/lint/layers \
	t/lint/tidy \
	t/lint/manual \
	t/lint/sources \
	t/lint/symbols \
	t/lint/hardened \
	t/lint/drop-in \
	t/lint/language \
	t/lint/messages \
	t/lint/generated

EXTRA_DIST += \
	$(LINT_TESTS) \
	.clang-tidy \
	t/lint/analyze \
	t/lint/analyze.known \
	t/lint/prefixes

# --- check ------------------------------------------------------------------

TEST_EXTENSIONS = .py
PY_LOG_COMPILER = $(PYTHON3)
PY_LOG_DRIVER = env AM_TAP_AWK='$(AWK)' $(SHELL) $(top_srcdir)/build-aux/tap-driver.sh --ignore-exit

AM_TESTS_ENVIRONMENT = \
	ASAN_OPTIONS=abort_on_error=1:detect_leaks=1; \
	UBSAN_OPTIONS=print_stacktrace=1:halt_on_error=1; \
	TSAN_OPTIONS=halt_on_error=1:second_deadlock_stack=1; \
	LSAN_OPTIONS=print_suppressions=0; \
	PYTHONDONTWRITEBYTECODE=1; \
	MAGPIED='$(abs_builddir)/magpied'; \
	MAGPIECTL='$(abs_builddir)/magpiectl'; \
	MAGPIEBENCH='$(abs_builddir)/magpie-bench'; \
	NM='$(NM)'; READELF='$(READELF)'; AWK='$(AWK)'; \
	top_srcdir='$(abs_top_srcdir)'; \
	top_builddir='$(abs_top_builddir)'; \
	export ASAN_OPTIONS UBSAN_OPTIONS TSAN_OPTIONS LSAN_OPTIONS PYTHONDONTWRITEBYTECODE \
	    MAGPIED MAGPIECTL MAGPIEBENCH NM READELF AWK top_srcdir top_builddir;

check_PROGRAMS += $(STRESS_TESTS)
if TSAN
# ThreadSanitizer cannot run Criterion, and one thread needs no watching.
TESTS = $(STRESS_TESTS)
else
check_PROGRAMS += $(SIM_TESTS) $(FUZZ_TESTS)
TESTS = $(LINT_TESTS)
if HAVE_CRITERION
check_PROGRAMS += $(UNIT_TESTS)
TESTS += $(UNIT_TESTS)
endif
TESTS += $(SIM_TESTS) $(STRESS_TESTS) $(FUZZ_TESTS)
if HAVE_PYTHON3
TESTS += $(COST_TESTS) $(SYSTEM_TESTS) $(CLUSTER_TESTS)
endif
endif

check-local:
if !HAVE_CRITERION
	@echo 'SKIPPED: the unit tests, there is no Criterion (Debian: apt-get install libcriterion-dev)'
endif
if !HAVE_PYTHON3
	@echo 'SKIPPED: the system tests, there is no python3 (Debian: apt-get install python3)'
endif

lint: all
	$(MAKE) $(AM_MAKEFLAGS) check TESTS='$(LINT_TESTS)' check_PROGRAMS=

ANALYZE_CFLAGS = $(MODE_CPPFLAGS) $(EDIT_CFLAGS) $(JANSSON_CFLAGS) $(MICROHTTPD_CFLAGS) \
	$(SASL_CFLAGS) $(SECCOMP_CFLAGS) $(SMARTCOLS_CFLAGS) $(SSL_CFLAGS) $(XXHASH_CFLAGS) \
	$(ZSTD_CFLAGS)

# ANALYZERS picks some of cppcheck, gcc and tidy.
analyze: config.h
	top_srcdir='$(abs_top_srcdir)' top_builddir='$(abs_top_builddir)' AWK='$(AWK)' \
	    CFLAGS='$(ANALYZE_CFLAGS)' $(srcdir)/t/lint/analyze $(ANALYZERS)

# A build of its own below this one, since ThreadSanitizer wants everything compiled for it.
check-tsan:
	$(MKDIR_P) tsan
	cd tsan && { test -f Makefile || \
	    $(SHELL) $(abs_top_srcdir)/configure --enable-tsan CC='$(CC)'; }
	cd tsan && $(MAKE) $(AM_MAKEFLAGS) check

# The sources are those that git knows, not this build.  As root.
check-package:
	$(top_srcdir)/contrib/install-packages package
	$(top_srcdir)/t/package/debian

# The sources are those of the last commit.
check-clone:
	$(top_srcdir)/t/package/clone

# The same packages where there are systemd and a kernel.
check-machine:
	$(top_srcdir)/contrib/install-packages package
	rm -rf packages && $(MKDIR_P) packages
	$(top_srcdir)/t/package/debian $(abs_builddir)/packages
	$(top_srcdir)/t/package/machine packages

.PHONY: check-image check-kubernetes
check-image:
	$(top_srcdir)/t/container/image

# The context has no default: the test drains a machine of that cluster.
check-kubernetes:
	KUBE_CONTEXT='$(KUBE_CONTEXT)' KUBE_IMAGE='$(KUBE_IMAGE)' KUBE_ARGS='$(KUBE_ARGS)' \
	    $(PYTHON3) $(srcdir)/t/container/kubernetes.py

PURE_FILES = \
	$(libadmin_a_SOURCES) \
	$(libbase_a_SOURCES) \
	$(libcluster_a_SOURCES) \
	$(libnode_a_SOURCES) \
	$(libproto_a_SOURCES) \
	$(libstore_a_SOURCES) \
	$(libtest_a_SOURCES) \
	$(libtypes_a_SOURCES)

FUZZ_MORE_FILES = \
	$(libdisk_a_SOURCES) \
	src/bench/workload/client_proto.c \
	src/bench/workload/trace.c \
	src/bench/workload/trace_table.c \
	src/daemon/memfile_tail.c

FUZZ_ENV = \
	FUZZ_CC='$(FUZZ_CC)' \
	FUZZ_CPPFLAGS='$(XXHASH_CFLAGS) $(ZSTD_CFLAGS)' \
	FUZZ_LIBS='$(CRYPTO_LIBS) $(JANSSON_LIBS) $(ZSTD_LIBS)'

FUZZ_SECONDS = 60
fuzz: config.h
	$(FUZZ_ENV) FUZZ_SECONDS='$(FUZZ_SECONDS)' $(SHELL) $(top_srcdir)/t/fuzz/run \
	    $(abs_top_srcdir) fuzz '$(FUZZ_TESTS)' $(PURE_FILES) $(FUZZ_MORE_FILES)

# FUZZ_KEEP=fuzz/found: first adds to the corpora what "make fuzz" has found and they lack.
fuzz-coverage: config.h
	@$(FUZZ_ENV) FUZZ_KEEP='$(FUZZ_KEEP)' $(SHELL) $(top_srcdir)/t/fuzz/coverage \
	    $(abs_top_srcdir) fuzz/reached '$(FUZZ_TESTS)' $(PURE_FILES) $(FUZZ_MORE_FILES)

check-stops: all
	$(AM_TESTS_ENVIRONMENT) $(PYTHON3) $(srcdir)/t/cluster/stops.py all

SIM_SECONDS = 600
sim-nodes: t/sim/nodes$(EXEEXT)
	$(AM_TESTS_ENVIRONMENT) SIM_SECONDS='$(SIM_SECONDS)' t/sim/nodes
sim-disk: t/sim/disk$(EXEEXT)
	$(AM_TESTS_ENVIRONMENT) SIM_SECONDS='$(SIM_SECONDS)' t/sim/disk

TWIN_SECONDS = 600
TWIN_SEED = $$(date +%s)
twin: all
	$(AM_TESTS_ENVIRONMENT) TWIN_SECONDS='$(TWIN_SECONDS)' TWIN_SEED="$(TWIN_SEED)" \
	    TWIN_MEMCACHED='$(TWIN_MEMCACHED)' $(PYTHON3) $(srcdir)/t/system/twin.py
twin-cluster: all
	$(AM_TESTS_ENVIRONMENT) TWIN_SECONDS='$(TWIN_SECONDS)' TWIN_SEED="$(TWIN_SEED)" \
	    $(PYTHON3) $(srcdir)/t/cluster/differential.py

# Builds the last release from git, unless OLD_MAGPIED names its magpied.
RELEASE_COMMIT = 7fc4999
RELEASE_DIR = release-$(RELEASE_COMMIT)
check-upgrade: all
	test -n '$(OLD_MAGPIED)' || test -x $(RELEASE_DIR)/magpied || { \
	    rm -rf $(RELEASE_DIR) && $(MKDIR_P) $(RELEASE_DIR) && \
	    git -C $(top_srcdir) archive $(RELEASE_COMMIT) | tar -x -C $(RELEASE_DIR) && \
	    cd $(RELEASE_DIR) && ./bootstrap && ./configure CC='$(CC)' && $(MAKE) magpied; }
	$(AM_TESTS_ENVIRONMENT) old='$(OLD_MAGPIED)'; OLD_MAGPIED="$${old:-$(RELEASE_DIR)/magpied}" \
	    $(PYTHON3) $(srcdir)/t/cluster/upgrade.py

SOAK_SECONDS = 600
if HAVE_PYTHON3
SOAK_CLIENTS = $(PYTHON3) $(srcdir)/t/system/soak.py
else
SOAK_CLIENTS = :
endif
soak-clients: all
	$(AM_TESTS_ENVIRONMENT) SOAK_SECONDS='$(SOAK_SECONDS)' $(SOAK_CLIENTS)
soak-cluster: all
	$(AM_TESTS_ENVIRONMENT) SOAK_SECONDS='$(SOAK_SECONDS)' COPIES_TABLE=1 \
	    $(PYTHON3) $(srcdir)/t/cluster/copies.py
soak-persist: all
	$(AM_TESTS_ENVIRONMENT) PERSIST_KILLS=100 TESTS=killed_always,killed_interval \
	    $(PYTHON3) $(srcdir)/t/system/persist.py

soak: soak-clients $(STRESS_TESTS) $(SIM_TESTS)
	$(AM_TESTS_ENVIRONMENT) SOAK_SECONDS='$(SOAK_SECONDS)' \
	    $(SHELL) $(top_srcdir)/t/stress/soak $(STRESS_TESTS) -- $(SIM_TESTS)

# --- beside memcached ---------------------------------------------------------

BENCH_ARGS =
BENCH_ONLY =
BENCH_ROUNDS =
BENCH_SECONDS =
BENCH_DIR = .
EXTRA_PROGRAMS = t/bench/readers t/bench/recall t/bench/replay t/bench/traces
t_bench_readers_LDADD = $(TEST_LIBS)
t_bench_recall_LDADD = $(DISK_LIBS)
t_bench_replay_LDADD = $(TEST_LIBS)
t_bench_traces_LDADD = $(TEST_LIBS)
if PLAIN
bench: all t/bench/readers$(EXEEXT) t/bench/replay$(EXEEXT) t/bench/traces$(EXEEXT)
	@$(AM_TESTS_ENVIRONMENT) BENCH_ONLY='$(BENCH_ONLY)' BENCH_ROUNDS='$(BENCH_ROUNDS)' \
	    BENCH_SECONDS='$(BENCH_SECONDS)' BENCH_PAGE='$(abs_top_srcdir)/doc/performance.md' \
	    $(PYTHON3) $(srcdir)/t/bench/main.py
bench-cluster: all
	@$(AM_TESTS_ENVIRONMENT) BENCH_ONLY='$(BENCH_ONLY)' BENCH_ROUNDS='$(BENCH_ROUNDS)' \
	    BENCH_SECONDS='$(BENCH_SECONDS)' BENCH_PAGE='$(abs_top_srcdir)/doc/performance.md' \
	    $(PYTHON3) $(srcdir)/t/bench/three.py
bench-compression: all
	@$(AM_TESTS_ENVIRONMENT) BENCH_PAGE='$(abs_top_srcdir)/doc/performance.md' \
	    $(PYTHON3) $(srcdir)/t/bench/compression.py $(BENCH_ARGS)
bench-copies: all
	@$(AM_TESTS_ENVIRONMENT) BENCH_ONLY='$(BENCH_ONLY)' BENCH_ROUNDS='$(BENCH_ROUNDS)' \
	    BENCH_SECONDS='$(BENCH_SECONDS)' BENCH_PAGE='$(abs_top_srcdir)/doc/performance.md' \
	    $(PYTHON3) $(srcdir)/t/bench/copies.py
bench-failover: all
	@$(AM_TESTS_ENVIRONMENT) BENCH_ONLY='$(BENCH_ONLY)' BENCH_ROUNDS='$(BENCH_ROUNDS)' \
	    $(PYTHON3) $(srcdir)/t/bench/failover.py
bench-keys: all
	@$(AM_TESTS_ENVIRONMENT) BENCH_ONLY='$(BENCH_ONLY)' BENCH_ROUNDS='$(BENCH_ROUNDS)' \
	    BENCH_SECONDS='$(BENCH_SECONDS)' BENCH_PAGE='$(abs_top_srcdir)/doc/performance.md' \
	    $(PYTHON3) $(srcdir)/t/bench/keys.py
bench-persist: all t/bench/log$(EXEEXT)
	@$(AM_TESTS_ENVIRONMENT) BENCH_ONLY='$(BENCH_ONLY)' BENCH_ROUNDS='$(BENCH_ROUNDS)' \
	    BENCH_DIR='$(BENCH_DIR)' BENCH_LOG='$(abs_builddir)/t/bench/log$(EXEEXT)' \
	    BENCH_SECONDS='$(BENCH_SECONDS)' BENCH_PAGE='$(abs_top_srcdir)/doc/performance.md' \
	    $(PYTHON3) $(srcdir)/t/bench/persist.py
bench-stalls: all
	@$(AM_TESTS_ENVIRONMENT) BENCH_ONLY='$(BENCH_ONLY)' BENCH_SCALE='$(BENCH_SCALE)' \
	    $(PYTHON3) $(srcdir)/t/bench/stalls.py
bench-tls: all
	@$(AM_TESTS_ENVIRONMENT) BENCH_ONLY='$(BENCH_ONLY)' BENCH_ROUNDS='$(BENCH_ROUNDS)' \
	    BENCH_SECONDS='$(BENCH_SECONDS)' BENCH_PAGE='$(abs_top_srcdir)/doc/performance.md' \
	    OPENSSL_CONF=/dev/null $(PYTHON3) $(srcdir)/t/bench/tls.py
endif

# --- speed of ring lookups ----------------------------------------------------

EXTRA_PROGRAMS += t/bench/ring
t_bench_ring_LDADD = $(CLUSTER_LIBS)
if PLAIN
ring-speed: t/bench/ring$(EXEEXT)
	@t/bench/ring$(EXEEXT)
endif

# --- what it costs to encrypt gossip --------------------------------------------

EXTRA_PROGRAMS += t/bench/sealed
t_bench_sealed_LDADD = $(NODE_LIBS)
if PLAIN
gossip-speed: t/bench/sealed$(EXEEXT)
	@t/bench/sealed$(EXEEXT)
endif

# --- what a log costs ----------------------------------------------------------

EXTRA_PROGRAMS += t/bench/log
t_bench_log_LDADD = $(DISK_LIBS)
if PLAIN
bench-log: t/bench/log$(EXEEXT)
	@t/bench/log$(EXEEXT) '$(BENCH_DIR)/log.tmp'; code=$$?; rm -rf '$(BENCH_DIR)/log.tmp'; exit $$code
endif

# --- figures of simulated clusters --------------------------------------------

if PLAIN
sim: all t/sim/disk$(EXEEXT) t/sim/members$(EXEEXT) t/sim/nodes$(EXEEXT)
	@$(AM_TESTS_ENVIRONMENT) t/sim/members --full --page '$(abs_top_srcdir)/doc/simulation.md'
	@$(AM_TESTS_ENVIRONMENT) t/sim/nodes --planted --page '$(abs_top_srcdir)/doc/simulation.md'
	@$(AM_TESTS_ENVIRONMENT) t/sim/disk --planted --page '$(abs_top_srcdir)/doc/simulation.md'
	@$(MAKE) $(AM_MAKEFLAGS) sim-scale
sim-scale: t/sim/scale$(EXEEXT)
	@page='$(abs_top_srcdir)/doc/simulation.md'; \
	new=$$(t/sim/scale --nodes 1000 --cpu) && \
	old=$$(sed '/^## Ring changes in a large cluster/,$$d' "$$page") && \
	printf '%s\n\n%s\n' "$$old" "$$new" > "$$page"
endif

# --- everything that can happen to places in the ring, further than "check" looks ----------------

model: t/model/leases$(EXEEXT) t/model/places$(EXEEXT)
	@t/model/leases$(EXEEXT) 20000
	@t/model/places$(EXEEXT) --states 300000 --ways 10000
	@t/model/places$(EXEEXT) --states 30000 --ways 1000 --facts 1

# --- what an operation costs --------------------------------------------------

EXTRA_PROGRAMS += t/cost/driver
CLEANFILES += $(EXTRA_PROGRAMS)
t_cost_driver_LDADD = $(TEST_LIBS)

COST_PROFILE =
if PLAIN
COST = $(AM_TESTS_ENVIRONMENT) COST_CFLAGS='$(CFLAGS)' COST_PROFILE='$(COST_PROFILE)' \
    $(PYTHON3) $(srcdir)/t/cost/main.py
cost: all t/cost/driver$(EXEEXT)
	@$(COST) check
cost-update: all t/cost/driver$(EXEEXT)
	@$(COST) update
cost-peers: all
	@$(COST) peers
else
# Figures are of a build as it is shipped: one below this one.
bench bench-compression bench-copies bench-failover bench-keys bench-log bench-persist bench-stalls bench-tls cost cost-peers cost-update gossip-speed ring-speed sim sim-scale:
	$(MKDIR_P) plain
	cd plain && { test -f Makefile || $(SHELL) $(abs_top_srcdir)/configure CC='$(CC)'; }
	cd plain && $(MAKE) $(AM_MAKEFLAGS) $@
endif

# --- the rest ---------------------------------------------------------------

help:
	@echo 'make                 magpied, magpiectl, magpie-bench'
	@echo 'make check           lint, unit, sim, stress, fuzz corpus, system tests'
	@echo 'make lint            layers, symbols, forbidden calls, generated documents'
	@echo 'make analyze         gcc, clang-tidy and cppcheck read the source; ANALYZERS=cppcheck: that alone'
	@echo 'make check-tsan      the stress programs under ThreadSanitizer'
	@echo 'make check-clone     builds, installs and runs a clone of the last commit'
	@echo 'make check-package   builds the packages for Debian, installs them in a bare one, and removes them'
	@echo 'make check-machine   and then tries the service in a virtual machine, with crashes and a reboot'
	@echo 'make check-image     builds the container image with Docker or Buildah, and uses a node in it'
	@echo 'make check-kubernetes  updates, drains and scales full pods under load; KUBE_CONTEXT=NAME'
	@echo 'make check-stops     all scenarios of rolling updates and scaling down'
	@echo 'make check-upgrade   clusters and data directories shared with the last release; OLD_MAGPIED=PROGRAM'
	@echo 'make fuzz            libFuzzer, FUZZ_SECONDS=$(FUZZ_SECONDS) for each target (clang)'
	@echo 'make fuzz-coverage   how many lines of each parser the corpora reach (clang)'
	@echo 'make soak-clients    all kinds of clients at once for SOAK_SECONDS=$(SOAK_SECONDS)'
	@echo 'make soak-cluster    nodes die, stop, come and go for as long, and clients check all answers'
	@echo 'make soak-persist    a node is killed a hundred times under load, and starts with its data'
	@echo 'make soak            and then stress, sim and a load for as long'
	@echo 'make sim-nodes       clusters of whole nodes, simulated, SIM_SECONDS=$(SIM_SECONDS)'
	@echo 'make sim-disk        a node whose disk fails, simulated, SIM_SECONDS=$(SIM_SECONDS)'
	@echo 'make twin            the same requests to memcached, TWIN_SECONDS=$(TWIN_SECONDS) TWIN_MEMCACHED=PROGRAM'
	@echo 'make twin-cluster    the same to three nodes, each connection through one by chance'
	@echo 'make bench           beside the memcached of this machine; writes doc/performance.md'
	@echo '                     BENCH_ONLY=word: only these rows, and nothing is written'
	@echo 'make bench-cluster   three nodes beside three memcached behind twemproxy, likewise'
	@echo 'make bench-compression  items, hits and CPU with compression; BENCH_ARGS=--help'
	@echo 'make bench-copies    what it costs to keep each key on two nodes, likewise'
	@echo 'make bench-failover  how long clients wait when a node fails, and what a full cluster loses'
	@echo 'make bench-keys      what encryption between nodes costs, likewise'
	@echo 'make bench-log       what it costs to write a log in BENCH_DIR=$(BENCH_DIR)'
	@echo 'make bench-persist   what it costs to keep data on a disk, also beside Redis, likewise'
	@echo 'make bench-stalls    how long a get waits beside a busy client, and with memcached'
	@echo 'make bench-tls       what TLS costs, and what it costs memcached, likewise'
	@echo 'make sim             clusters of up to 5,000 nodes, simulated; writes doc/simulation.md'
	@echo 'make sim-scale       a stop, restart, join and drain among 1,000 nodes, likewise'
	@echo 'make model           model-check three nodes that crash, join and leave, up to a bound'
	@echo 'make cost            instructions and system calls of an operation, beside t/cost/baseline.tsv'
	@echo '                     COST_PROFILE=get-d32: the functions of one workload'
	@echo 'make cost-update     makes what it costs now the baseline'
	@echo 'make cost-peers      the same beside the memcached of this machine'
	@echo 'make gossip-speed    what it costs to encrypt what 5,000 nodes say by gossip'
	@echo 'make ring-speed      look-ups of an owner a second, each placement'
	@echo 'make docs            the generated pages of doc/'
	@echo 'make install, uninstall, dist, distcheck, clean'

dist_doc_DATA = \
	CONTRIBUTING.md \
	COPYING \
	NEWS \
	README.md

EXTRA_DIST += \
	$(CLUSTER_TESTS) \
	$(COST_TESTS) \
	$(SYSTEM_TESTS) \
	.clang-format \
	.dockerignore \
	bootstrap \
	compose.yaml \
	contrib/check \
	contrib/container \
	contrib/helm \
	contrib/install-packages \
	contrib/kubernetes \
	contrib/logrotate \
	contrib/monitoring \
	contrib/packages \
	contrib/run \
	debian \
	m4/magpie.m4 \
	src/LAYERS \
	systemd/magpied.service.in \
	systemd/magpied.socket \
	t/bench/compression.py \
	t/bench/copies.py \
	t/bench/keys.py \
	t/bench/failover.py \
	t/bench/full.py \
	t/bench/hits.py \
	t/bench/loads.py \
	t/bench/main.py \
	t/bench/memory.py \
	t/bench/page.py \
	t/bench/persist.py \
	t/bench/reads.py \
	t/bench/restart.py \
	t/bench/situations.py \
	t/bench/speed.py \
	t/bench/stalls.py \
	t/bench/three.py \
	t/bench/tls.py \
	t/bench/turns.py \
	t/cluster/clients \
	t/cluster/upgrade.py \
	t/container \
	t/cost/baseline.py \
	t/cost/baseline.tsv \
	t/cost/callgrind.py \
	t/cost/calls.py \
	t/cost/instructions.py \
	t/cost/main.py \
	t/cost/peers.py \
	t/cost/tool.py \
	t/cost/wire.py \
	t/data/ketama-vectors.tsv \
	t/fuzz/build \
	t/fuzz/corpus \
	t/fuzz/coverage \
	t/fuzz/keep \
	t/fuzz/run \
	t/lib \
	t/lib/machine.c \
	t/package \
	t/soak \
	t/stress/soak \
	t/system/clients \
	t/twin

dist-hook:
	find $(distdir) -name __pycache__ -prune -exec rm -rf {} +

clean-local:
	rm -rf t/cost/out

distclean-local:
	rm -rf fuzz packages plain tsan $(RELEASE_DIR)

.PHONY: analyze bench bench-cluster bench-compression bench-copies bench-failover bench-keys bench-log bench-persist bench-stalls bench-tls check-clone check-machine check-package check-stops check-tsan check-upgrade cost cost-peers cost-update docs fuzz fuzz-coverage gossip-speed help lint model ring-speed sim sim-disk sim-nodes sim-scale soak soak-clients soak-cluster soak-persist twin twin-cluster
