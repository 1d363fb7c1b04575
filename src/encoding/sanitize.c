#include "encoding/sanitize.h"

void
sanitize_text(char *text, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        unsigned char c = (unsigned char)text[i];

        if ((c < ' ' && c != '\n' && c != '\t') || c == 0x7f) {
            text[i] = '?';
        } else if (c == 0xc2 && i + 1 < len && ((unsigned char)text[i + 1] & 0xe0) == 0x80) {
            text[i] = text[i + 1] = '?'; /* U+0080 to U+009F are control characters, too */
        }
    }
}
