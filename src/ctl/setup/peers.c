#include "ctl/setup/peers.h"
#include "base/lines.h"
#include "ctl/cli/server_request.h"
#include "ctl/setup/certificate.h"
#include "ctl/setup/conf_text.h"
#include "ctl/setup/secrets.h"
#include "ctl/setup/teams.h"
#include "encoding/config_line.h"
#include "settings/region_list.h"

#define PEER_FILE "peer"
#define PEM_START "-----BEGIN CERTIFICATE-----"

/* Returns a value of the file peer, or "". A password may have any sign, so it has no comment. */
static const char *
value_of(struct file_set *s, const char *text, const char *name)
{
    struct config_line line;

    for (struct slice rest = file_set_slice(text); rest.len > 0;) {
        err_t e = config_line_parse(lines_take(&rest), CONFIG_LINE_ANYWHERE, &line, NULL);

        if (slice_is(line.name, name) && strcmp(name, "password") == 0) {
            return file_set_copy(s, line.verbatim);
        }
        if (slice_is(line.name, name) && !e) {
            return file_set_copy(s, line.value);
        }
    }
    return "";
}

/* Returns the host of HOST:PORT or [V6]:PORT, or NULL if the address is invalid. */
static const char *
host_of(struct file_set *s, const char *address)
{
    const char *colon = strrchr(address, ':');
    uint32_t port;

    if (!colon || server_request_number(colon + 1, "port", 1, UINT16_MAX, 0, &port, NULL)) {
        return NULL;
    }
    size_t len = (size_t)(colon - address), skip = len > 2 && address[0] == '[' && colon[-1] == ']';
    const char *host = file_set_copy(s, slice_of(address + skip, len - 2 * skip));

    return machines_is_host(host) && (strchr(host, ':') != NULL) == skip ? host : NULL;
}

struct peers_own
peers_find_own(struct file_set *s, const struct subcommand_call *c)
{
    const char *file = file_set_get(s, PEER_FILE);
    const char *earlier = conf_text_node_value(s, SETTING_region);
    struct peers_own own = { earlier, value_of(s, file, "address"), NULL, !file };
    unsigned at = 0, peer_at = 0, deletes_at = 0;
    const char *word = subcommand_next_value(c, "region", &at);

    if (word) {
        size_t len = strcspn(word, "=");

        own.name = file_set_copy(s, slice_of(word, len));
        own.address = word + len + (word[len] == '=');
    }
    own.host = own.name ? host_of(s, own.address) : NULL;
    if (!own.name) {
        if (subcommand_next_value(c, "peer", &peer_at) ||
            subcommand_next_value(c, "deletes", &deletes_at)) {
            file_set_fail(s, "--peer and --deletes need --region NAME=HOST:PORT");
        }
    } else if (!word && !own.host) {
        file_set_fail(s, "the file peer is missing or has no address; give --region again");
    } else if (!own.host || !region_list_is_name(slice_of(own.name, strlen(own.name))) ||
               subcommand_next_value(c, "region", &at)) {
        file_set_fail(s, "--region: expected one NAME=HOST:PORT, for this cluster; a name has up "
                         "to 31 letters, digits, _, - and .");
    } else if (earlier && strcmp(earlier, own.name) != 0) {
        file_set_fail(s, "--region: this cluster is the region %.32s; --peer adds others", earlier);
    }
    return own;
}

/* Reads the setting regions, with one more entry unless that is NULL. */
static void
list_read(struct file_set *s, const char *own, const char *more, struct region_list *ret)
{
    const char *listed = conf_text_node_value(s, SETTING_regions), *text = listed ? listed : "";
    struct err_detail why;

    text = more ? file_set_text(s, "%s%s%s", text, text[0] != '\0' ? "," : "", more) : text;
    if (region_list_parse(own, text, ret, &why)) {
        file_set_fail(s, "%s", why.text);
    }
}

/* Adds a region to the setting regions, or changes its address. Returns true if it was listed. */
static bool
list_put(struct file_set *s, const char *own, const char *name, const char *address)
{
    struct region_list list;
    const char *text = "";
    bool is_listed = false;

    list_read(s, own, NULL, &list);
    for (unsigned i = 1; i < list.count; i++) {
        is_listed |= strcmp(list.entry[i].name, name) == 0;
    }
    if (!is_listed) {
        list_read(s, own, file_set_text(s, "%s=%s", name, address), &list);
    }
    for (const struct region_list_entry *e = list.entry + 1; e < list.entry + list.count; e++) {
        text = file_set_text(s, "%s%s%s=%s", text, text[0] != '\0' ? "," : "", e->name,
                             strcmp(e->name, name) == 0 ? address : e->address);
    }
    if (strlen(text) >= SETTINGS_TEXT_MAX) {
        file_set_fail(s, "regions: the addresses are too long together");
    }
    conf_text_node_assign(s, SETTING_regions, text);
    return is_listed;
}

static void
peer_add(struct file_set *s, const char *own, const char *path, const char *pools)
{
    const char *text = file_set_read(s, path), *ca = text ? strstr(text, PEM_START) : NULL;
    const char *name = value_of(s, text, "name"), *address = value_of(s, text, "address");
    const char *password = value_of(s, text, "password"), *problem = NULL;
    const char *expected = secrets_find_login(s, REGION_LOGIN);

    if (!ca || !region_list_is_name(slice_of(name, strlen(name))) || !host_of(s, address) ||
        password[0] == '\0' || !certificate_is_valid(ca)) {
        file_set_fail(s, "--peer %.99s: expected the file peer from another region's folder", path);
        return;
    }
    const char *ca_name = file_set_text(s, "peers/%s.pem", name), *old = file_set_get(s, ca_name);
    bool is_listed = list_put(s, own, name, address);

    if (file_set_get(s, "ca.key") && strcmp(ca, file_set_create(s, "node/ca.pem", "")) == 0) {
        problem = "it has this folder's CA; do not copy a folder, but run init for each region";
    } else if (is_listed && old && !strstr(old, ca) && !strstr(ca, old)) {
        problem = "regions lists a region of this name with another CA; remove that entry first";
    } else if (strcmp(value_of(s, text, "pools"), pools) != 0) {
        problem = "other pools travel there; give both the same --sessions, --deletes and --locks; "
                  "after an edit of its pools, run init there again";
    } else if (expected && strcmp(expected, password) != 0) {
        problem = "it has another password; in the new region's folder, delete the login region "
                  "from node/users, and use --peer there first";
    } else if (!expected) {
        file_set_append(s, "node/users", file_set_text(s, REGION_LOGIN ":%s", password));
    }
    if (problem) {
        file_set_fail(s, "--peer %.64s: %s", path, problem);
    }
    file_set_put(s, ca_name, ca, FILE_SET_PRIVATE);
}

/* The nodes trust the CAs of the listed regions, and no other. */
static void
trust_write(struct file_set *s, const char *own)
{
    const char *all = "# Written by magpiectl init, from the setting regions and peers/.\n";
    struct region_list list;

    list_read(s, own, NULL, &list);
    for (unsigned i = 1; i < list.count; i++) {
        const char *name = file_set_text(s, "peers/%s.pem", list.entry[i].name);
        const char *ca = file_set_get(s, name);

        if (!ca) {
            file_set_fail(s, "%s is missing; add that region with --peer", name);
        }
        all = file_set_text(s, "%s%s", all, ca ? ca : "");
    }
    file_set_put(s, "node/region-ca.pem", all, FILE_SET_PRIVATE);
}

/* While a password is changed, the login has two lines, and region.password may have either. */
static const char *
password_choose(struct file_set *s)
{
    const char *first = secrets_add_login(s, REGION_LOGIN);
    const char *file = file_set_get(s, "node/region.password");
    const char *used = file ? file_set_copy(s, slice_of(file, strcspn(file, "\r\n"))) : first;
    const char *line = file_set_text(s, REGION_LOGIN ":%s", used);
    const char *users = file_set_get(s, "node/users");

    for (struct slice rest = slice_of(users, users ? strlen(users) : 0); rest.len > 0;) {
        if (slice_is(lines_take(&rest), line)) {
            return used;
        }
    }
    return first;
}

void
peers_write(struct file_set *s, const struct peers_own *own, const struct subcommand_call *c)
{
    const char *word;

    if (!own->name) {
        return;
    }
    unsigned long long digest = teams_digest_regions(s);
    const char *pools = file_set_text(s, "%016llx", digest);

    if (own->is_new && digest == 0) {
        file_set_fail(s, "--region: no pool would travel; add --sessions or --deletes");
    }
    if (!conf_text_node_value(s, SETTING_region)) {
        conf_text_node_assign(s, SETTING_region, own->name);
        conf_text_node_assign(s, SETTING_region_password_file, "/etc/magpie/region.password");
        conf_text_node_assign(s, SETTING_region_ca, "/etc/magpie/region-ca.pem");
        /* Only here: a folder that is a region already keeps the meaning of its flushes. */
        if (!conf_text_node_value(s, SETTING_region_flush)) {
            conf_text_node_assign(s, SETTING_region_flush, "no");
        }
    }
    for (unsigned at = 0; (word = subcommand_next_value(c, "peer", &at));) {
        peer_add(s, own->name, word, pools);
    }
    const char *password = password_choose(s);
    const char *text = file_set_text(
        s,
        "# For \"magpiectl init --peer\" in the other regions. It has a password.\n"
        "name = %s\naddress = %s\npassword = %s\npools = %s\n%s",
        own->name, own->address, password, pools, file_set_create(s, "node/ca.pem", ""));

    trust_write(s, own->name);
    file_set_put(s, "node/region.password", file_set_text(s, "%s\n", password), FILE_SET_PRIVATE);
    file_set_put(s, PEER_FILE, text, FILE_SET_PRIVATE);
}
