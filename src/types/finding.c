#include "types/finding.h"

const struct finding_row finding_table[FINDINGS + 1] = {
#define FINDING(name, level, label, source, seconds, flags, alert, cause, remedy)                  \
    { #name, label, alert, cause, remedy, FINDING_##level, FINDING_##source, seconds, flags },
#include "types/findings.def"
    { "", "", "", "", "", FINDING_CRITICAL, FINDING_OWN, 0, FINDING_IS_PRIVATE },
};

static const char *const level_words[FINDING_LEVELS] = { "critical", "warning", "busy", "note" };

enum finding_id
finding_find(struct slice name)
{
    enum finding_id id = 0;

    while (id < FINDINGS && !slice_is(name, finding_table[id].name)) {
        id++;
    }
    return id;
}

const char *
finding_level_word(enum finding_level level)
{
    return level_words[level];
}

enum finding_level
finding_level_parse(struct slice word)
{
    enum finding_level level = FINDING_NOTE;

    while (level > FINDING_CRITICAL && !slice_is(word, level_words[level])) {
        level--;
    }
    return level;
}
