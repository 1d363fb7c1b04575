#include "daemon/os/small_file.h"

#include <errno.h>
#include <unistd.h>

err_t
small_file_read(int fd, char *room, size_t size, size_t *ret_len)
{
    size_t len = 0;

    while (len < size) {
        ssize_t n = read(fd, room + len, size - len);

        if (n == 0) {
            *ret_len = len;
            return ERR_OK;
        }
        if (n < 0 && errno != EINTR) {
            return ERR_IO;
        }
        len += n > 0 ? (size_t)n : 0;
    }
    return ERR_RANGE;
}
