#include "membership/last_run.h"
#include "membership/membership.h"

bool
last_run_resume(struct membership *c, const struct last_run_files *files, usec_t now)
{
    /* Also without records: the other nodes wait for all previous members. */
    bool has_disk = files->disk.until != 0 || files->disk.ring.len > 0;
    /* These two have a ring only after a clean stop without a data directory. */
    const struct last_run *file = files->memory.ring.len > 0 ? &files->memory : &files->flash;

    if (has_disk) {
        membership_has_data(c, files->disk.until != 0 ? files->disk.until : 1, files->disk.ring,
                            now);
    }
    if (file->ring.len > 0) {
        membership_has_memfile(c, file->until, file->ring, now);
    }
    if ((has_disk || file->ring.len > 0) && (files->disk.is_damaged || file->is_damaged)) {
        membership_data_is_damaged(c);
    }
    if (has_disk && files->disk.is_damaged) { /* a flash file adds no key to the data directory */
        membership_log_is_damaged(c, now);
    }
    if (files->saves_votes) {
        membership_has_disk(c, files->votes, now);
    }
    return has_disk;
}
