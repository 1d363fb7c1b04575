#define _GNU_SOURCE /* CLONE_THREAD */
#include "config.h"

#include "daemon/os/sandbox.h"

#ifdef MAGPIE_SECCOMP /* not with sanitizers, which look into the process from outside */

#include <errno.h>
#include <net/if.h>
#include <sched.h>
#include <seccomp.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

/* Allowed with any arguments: calls made by Magpie, the C library, OpenSSL, GnuTLS and name
 * service modules.  Listed by name, because architectures differ. */
static const char *const always[] = {
    /* files */
    "read", "write", "readv", "writev", "pread64", "pwrite64", "preadv", "pwritev", "preadv2",
    "pwritev2", "open", "openat", "openat2", "creat", "close", "close_range", "stat", "stat64",
    "lstat", "lstat64", "fstat", "fstat64", "fstatat64", "newfstatat", "statx", "statfs",
    "statfs64", "fstatfs", "fstatfs64", "lseek", "_llseek", "access", "faccessat", "faccessat2",
    "readlink", "readlinkat", "getdents", "getdents64", "getcwd", "chdir", "mkdir", "mkdirat",
    "rename", "renameat", "renameat2", "link", "linkat", "unlink", "unlinkat", "rmdir", "truncate",
    "truncate64", "ftruncate", "ftruncate64", "fallocate", "fsync", "fdatasync", "sync_file_range",
    "flock", "fcntl", "fcntl64", "dup", "dup2", "dup3", "pipe", "pipe2", "chmod", "fchmod",
    "fchmodat", "umask", "fadvise64", "fadvise64_64", "readahead", "copy_file_range", "sendfile",
    "sendfile64", "memfd_create", "io_setup", "io_submit", "io_getevents", "io_destroy",
    "inotify_add_watch",
    /* existing sockets */
    "bind", "listen", "accept", "accept4", "connect", "getsockname", "getpeername", "getsockopt",
    "setsockopt", "send", "sendto", "sendmsg", "sendmmsg", "recv", "recvfrom", "recvmsg",
    "recvmmsg", "recvmmsg_time64", "shutdown",
    /* existing rings, which only send and receive (net/uring.h) */
    "io_uring_enter",
    /* waiting */
    "epoll_create", "epoll_create1", "epoll_ctl", "epoll_wait", "epoll_pwait", "epoll_pwait2",
    "eventfd", "eventfd2", "signalfd", "signalfd4", "timerfd_create", "timerfd_settime",
    "timerfd_settime64", "timerfd_gettime", "timerfd_gettime64", "poll", "ppoll", "ppoll_time64",
    "select", "_newselect", "pselect6", "pselect6_time64", "pause",
    /* time */
    "time", "gettimeofday", "clock_gettime", "clock_gettime64", "clock_getres",
    "clock_getres_time64", "nanosleep", "clock_nanosleep", "clock_nanosleep_time64", "times",
    /* non-executable memory */
    "brk", "munmap", "mremap", "madvise", "msync", "mincore", "mlock", "mlock2", "munlock",
    "mlockall", "munlockall", "membarrier",
    /* threads */
    "futex", "futex_time64", "futex_waitv", "futex_wake", "futex_wait", "set_robust_list",
    "get_robust_list", "rseq", "set_tid_address", "set_thread_area", "arch_prctl", "gettid",
    "sched_yield", "sched_getaffinity", "sched_setaffinity", "sched_getparam",
    "sched_getscheduler", "sched_get_priority_min", "sched_get_priority_max", "getcpu", "exit",
    "exit_group",
    /* signals */
    "rt_sigaction", "rt_sigprocmask", "rt_sigreturn", "rt_sigpending", "rt_sigtimedwait",
    "rt_sigtimedwait_time64", "rt_sigsuspend", "sigaltstack", "sigreturn", "restart_syscall",
    /* process and system information */
    "getpid", "getppid", "getuid", "getuid32", "geteuid", "geteuid32", "getgid", "getgid32",
    "getegid", "getegid32", "getresuid", "getresuid32", "getresgid", "getresgid32", "getgroups",
    "getgroups32", "getpgrp", "getpgid", "getsid", "getrlimit", "ugetrlimit", "getrusage",
    "sysinfo", "uname", "getrandom",
};

/* These fail with EPERM.  Unlisted calls, and those below with other arguments, fail with
 * ENOSYS, so that a newer C library falls back to older calls. */
static const char *const never[] = {
    "execve", "execveat", "fork", "vfork", "ptrace", "process_vm_readv", "process_vm_writev",
    "kcmp", "pidfd_getfd", "mount", "umount2", "chroot", "pivot_root", "unshare", "setns", "bpf",
    "perf_event_open", "userfaultfd", "keyctl", "add_key", "request_key", "init_module",
    "finit_module", "kexec_load", "reboot", "swapon", "swapoff", "setuid", "setgid", "setreuid",
    "setregid", "setresuid", "setresgid", "setgroups", "setfsuid", "setfsgid", "capset", "chown",
    "fchown", "lchown", "fchownat", "mknod", "mknodat", "symlink", "symlinkat", "kill", "tkill",
    "setuid32", "setgid32", "setreuid32", "setregid32", "setresuid32", "setresgid32", "setgroups32",
    "setfsuid32", "setfsgid32", "chown32", "fchown32", "lchown32",
};

/* Allowed if (argument & mask) == value; rows of one call are alternatives. */
struct only {
    const char  *name;
    unsigned     argument; /* from 0 */
    scmp_datum_t mask;
    scmp_datum_t value;
};

#define ALL UINT32_MAX /* of an int or unsigned: the upper half may hold anything */

static const struct only only[] = {
    { "socket", 0, ALL, AF_UNIX },
    { "socket", 0, ALL, AF_INET },
    { "socket", 0, ALL, AF_INET6 },
    { "socket", 0, ALL, AF_NETLINK }, /* getaddrinfo() asks which addresses we have */
    { "socketpair", 0, ALL, AF_UNIX },
    /* Threads.  clone3() has its flags in memory, where no filter sees them. */
    { "clone", 0, CLONE_THREAD, CLONE_THREAD },
    /* Libraries may still be loaded, but no mapping is both writable and executable. */
    { "mmap", 2, PROT_EXEC, 0 },
    { "mmap", 2, PROT_EXEC | PROT_WRITE, PROT_EXEC },
    { "mmap2", 2, PROT_EXEC, 0 },
    { "mmap2", 2, PROT_EXEC | PROT_WRITE, PROT_EXEC },
    { "mprotect", 2, PROT_EXEC, 0 },
    { "prlimit64", 2, UINT64_MAX, 0 }, /* read only */
    { "prctl", 0, ALL, PR_SET_NAME },
    { "prctl", 0, ALL, PR_GET_NAME },
    { "prctl", 0, ALL, 0x53564d41 }, /* PR_SET_VMA: names of mappings */
    { "ioctl", 1, ALL, FIONREAD },
    { "ioctl", 1, ALL, FIONBIO },
    { "ioctl", 1, ALL, TCGETS }, /* isatty() */
    { "ioctl", 1, ALL, SIOCGIFINDEX },
    { "ioctl", 1, ALL, SIOCGIFNAME },
};

/* Skips names unknown to this architecture or libseccomp. */
static int
rule_add(scmp_filter_ctx filter, uint32_t action, const char *name, unsigned count,
         const struct scmp_arg_cmp *arg)
{
    int number = seccomp_syscall_resolve_name(name);

    return number == __NR_SCMP_ERROR ? 0
                                     : seccomp_rule_add_array(filter, action, number, count, arg);
}

static int
rules_add(scmp_filter_ctx filter)
{
    /* A signal for one of our own threads, as abort() sends it. */
    const struct scmp_arg_cmp ours = SCMP_A0_64(SCMP_CMP_EQ, (scmp_datum_t)getpid(), 0);
    /* The priority of the calling thread, which the snapshot thread lowers. */
    const struct scmp_arg_cmp self[] = { SCMP_A0_64(SCMP_CMP_MASKED_EQ, ALL, PRIO_PROCESS),
                                         SCMP_A1_64(SCMP_CMP_MASKED_EQ, ALL, 0) };
    int rc = rule_add(filter, SCMP_ACT_ALLOW, "tgkill", 1, &ours);

    if (rc == 0) {
        rc = rule_add(filter, SCMP_ACT_ALLOW, "setpriority", 2, self);
    }
    for (size_t i = 0; rc == 0 && i < sizeof always / sizeof *always; i++) {
        rc = rule_add(filter, SCMP_ACT_ALLOW, always[i], 0, NULL);
    }
    for (size_t i = 0; rc == 0 && i < sizeof never / sizeof *never; i++) {
        rc = rule_add(filter, SCMP_ACT_ERRNO(EPERM), never[i], 0, NULL);
    }
    for (size_t i = 0; rc == 0 && i < sizeof only / sizeof *only; i++) {
        const struct scmp_arg_cmp arg = { .arg = only[i].argument,
                                          .op = SCMP_CMP_MASKED_EQ,
                                          .datum_a = only[i].mask,
                                          .datum_b = only[i].value };

        rc = rule_add(filter, SCMP_ACT_ALLOW, only[i].name, 1, &arg);
    }
    return rc;
}

err_t
sandbox_close(struct err_detail *d)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(ENOSYS));
    int rc = filter == NULL ? -ENOMEM : 0;

    if (rc == 0) {
        rc = seccomp_attr_set(filter, SCMP_FLTATR_CTL_TSYNC, 1); /* all threads */
    }
    if (rc == 0) {
        /* Otherwise old kernels enable a slow speculative store bypass mitigation. */
        (void)seccomp_attr_set(filter, SCMP_FLTATR_CTL_SSB, 1);
        /* A tree and not a list: the calls of the data path are found in a few steps. */
        (void)seccomp_attr_set(filter, SCMP_FLTATR_CTL_OPTIMIZE, 2);
        rc = rules_add(filter);
    }
    if (rc == 0) {
        rc = seccomp_load(filter);
    }
    seccomp_release(filter);
    return rc == 0 ? ERR_OK
                   : err_set(d, ERR_UNKNOWN, "cannot filter system calls: %s", strerror(-rc));
}

#else

err_t
sandbox_close(struct err_detail *d)
{
    return err_set(d, ERR_UNKNOWN, "system calls cannot be filtered in this build");
}

#endif
