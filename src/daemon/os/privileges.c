#define _GNU_SOURCE /* setgroups(), getresuid() */
#include "daemon/os/privileges.h"

#include <errno.h>
#include <grp.h>
#include <linux/capability.h>
#include <pwd.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

err_t
privileges_find(const char *name, struct privileges *ret, struct err_detail *d)
{
    struct passwd *pw;

    *ret = (struct privileges){ .change = false };
    if (getuid() != 0 && geteuid() != 0) {
        return ERR_OK;
    }
    if (name[0] == '\0') {
        return err_set(d, ERR_INVALID, "can't run as root without the -u switch");
    }
    pw = getpwnam(name);
    if (pw == NULL) {
        return err_set(d, ERR_UNKNOWN, "can't find the user %s to switch to", name);
    }
    *ret = (struct privileges){ .change = true, .uid = pw->pw_uid, .gid = pw->pw_gid };
    return ERR_OK;
}

/* A service manager may grant capabilities to bind low ports.  Without any, capset() is skipped,
 * because the manager may forbid that call. */
static bool
capabilities_drop(void)
{
    struct __user_cap_header_struct head = { .version = _LINUX_CAPABILITY_VERSION_3 };
    struct __user_cap_data_struct have[_LINUX_CAPABILITY_U32S_3] = { { 0 } };
    struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = { { 0 } };

    if (syscall(SYS_capget, &head, have) == 0 && memcmp(have, none, sizeof none) == 0) {
        return true;
    }
    (void)prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0);
    return syscall(SYS_capset, &head, none) == 0;
}

/* Verifies that the switch of user took effect and cannot be reversed. */
static bool
identity_is(const struct privileges *p)
{
    uid_t uid[3];
    gid_t gid[3];

    if (getresuid(&uid[0], &uid[1], &uid[2]) < 0 || getresgid(&gid[0], &gid[1], &gid[2]) < 0) {
        return false;
    }
    for (int i = 0; i < 3; i++) {
        if (uid[i] != p->uid || gid[i] != p->gid) {
            return false;
        }
    }
    return p->uid == 0 || (setuid(0) < 0 && seteuid(0) < 0);
}

err_t
privileges_drop(const struct privileges *p, struct err_detail *d)
{
    /* EPERM: in a container without CAP_SETGID there are no groups to drop. */
    if (p->change && setgroups(0, NULL) < 0 && errno != EPERM) {
        return err_set(d, ERR_DENIED, "failed to drop supplementary groups: %s", strerror(errno));
    }
    if (p->change && (setgid(p->gid) < 0 || setuid(p->uid) < 0)) {
        return err_set(d, ERR_DENIED, "failed to assume the identity of user %u: %s",
                       (unsigned)p->uid, strerror(errno));
    }
    if (geteuid() != 0 && !capabilities_drop()) {
        return err_set(d, ERR_DENIED, "failed to drop capabilities: %s", strerror(errno));
    }
    if (p->change && !identity_is(p)) {
        return err_set(d, ERR_DENIED, "the process can still switch from user %u to another user",
                       (unsigned)p->uid);
    }
    return ERR_OK;
}

err_t
privileges_seal(bool core_dumps, struct err_detail *d)
{
    /* A switch of user clears the dumpable flag, so set it explicitly. */
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0 ||
        prctl(PR_SET_DUMPABLE, core_dumps ? 1 : 0, 0, 0, 0) < 0) {
        return err_set(d, ERR_DENIED, "failed to restrict the process: %s", strerror(errno));
    }
    return ERR_OK;
}
