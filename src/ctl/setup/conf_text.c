#include "ctl/setup/conf_text.h"
#include "base/lines.h"
#include "encoding/config_line.h"
#include <stdio.h>

const struct settings *
conf_text_parse(struct file_set *s, const char *name, const char *text)
{
    static struct settings settings; /* too large for the stack */
    struct err_detail why;

    settings_defaults(&settings);
    if (settings_parse_text(&settings, name, file_set_slice(text), &why)) {
        file_set_fail(s, "%s", why.text);
    }
    return &settings;
}

/* Returns the last line of a setting. Its entry is empty if there is none. */
static struct config_line
line_find(const char *text, enum setting_id id)
{
    struct config_line found = { 0 }, line;
    char name[CONFIG_LINE_NAME_MAX];

    for (struct slice rest = file_set_slice(text); rest.len > 0;) {
        if (!config_line_parse(lines_take(&rest), CONFIG_LINE_ANYWHERE, &line, NULL)) {
            snprintf(name, sizeof name, "%.*s", (int)line.name.len, line.name.ptr);
            found = settings_find(name) == &setting_table[id] ? line : found;
        }
    }
    return found;
}

const char *
conf_text_value(struct file_set *s, const char *text, enum setting_id id)
{
    struct slice value = line_find(text, id).value;

    return value.len > 0 ? file_set_copy(s, value) : NULL;
}

const char *
conf_text_assign(struct file_set *s, const char *text, enum setting_id id, const char *value)
{
    struct config_line old = line_find(text, id);
    const char *entry = file_set_text(s, "%s = %s", setting_table[id].name, value);

    if (old.entry.len == 0) {
        return file_set_text(s, "%s%s\n", text ? text : "", entry);
    }
    return slice_is(old.value, value) ? text : file_set_splice(s, text, old.entry, entry);
}

const char *
conf_text_node_value(struct file_set *s, enum setting_id id)
{
    return conf_text_value(s, file_set_get(s, CONF_TEXT_NODE), id);
}

void
conf_text_node_assign(struct file_set *s, enum setting_id id, const char *value)
{
    const char *text = conf_text_assign(s, file_set_get(s, CONF_TEXT_NODE), id, value);

    file_set_put(s, CONF_TEXT_NODE, text, FILE_SET_PRIVATE);
}
