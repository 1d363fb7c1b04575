/*
 * cmd_shell.c - runs subcommands from a script, or from a prompt with history and completion.
 *
 * Tested in t/system/shell.py and t/integration/shell_terminal.py.
 */
#include "base/lines.h"
#include "ctl/cli/interrupt.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/commands.h"
#include "encoding/member_list.h"
#include <histedit.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define HISTORY_LINES 1000
#define WORDS_MAX     64
#define NODE_TIMEOUT (500 * USEC_PER_MSEC) /* timeout for completing names */

/* -- lines ------------------------------------------------------------------------------------- */

/* Splits a line as a shell does, quotes and backslashes included, and runs it. */
static int
line_run(struct subcommand_session *s, Tokenizer *words, const char *line)
{
    char *argv[WORDS_MAX + 2] = { "magpiectl" };
    const char **word;
    int count;

    tok_reset(words);
    if (tok_str(words, line, &count, &word) != 0) {
        fputs("magpiectl: a quote is not closed\n", stderr);
        return SUBCOMMAND_USAGE;
    }
    if (count == 0 || word[0][0] == '#') {
        return SUBCOMMAND_OK;
    }
    if (count > WORDS_MAX) {
        fprintf(stderr, "magpiectl: a line has at most %d words\n", WORDS_MAX);
        return SUBCOMMAND_USAGE;
    }
    if (s->demo) {
        (void)cmd_demo_choose(s->demo);
    }
    memcpy(argv + 1, word, (size_t)count * sizeof *argv);
    return subcommand_run(command_table_rows, s, count + 1, argv);
}

/* From a pipe or a file: no prompt. */
static int
script_run(struct subcommand_session *s, Tokenizer *words)
{
    struct err_detail d = { "" };
    char *line = NULL;
    size_t size = 0;
    ssize_t len;
    int last = SUBCOMMAND_OK;

    while (!s->is_over && !interrupt_came() && (len = getline(&line, &size, stdin)) >= 0) {
        struct slice rest = slice_of(line, (size_t)len);

        if (lines_begin(&rest, &d)) {
            fprintf(stderr, "magpiectl: standard input: %s\n", d.text);
            last = SUBCOMMAND_USAGE;
            break;
        }
        rest = lines_chomp(rest);
        line[rest.ptr - line + (ssize_t)rest.len] = '\0';
        int status = line_run(s, words, rest.ptr);

        last = status != SUBCOMMAND_OK ? status : last;
    }
    free(line);
    return last;
}

/* -- completion -------------------------------------------------------------------------------- */

/* Completion candidates. */
struct match {
    struct slice begin;
    struct buf   found; /* each followed by a blank */
    unsigned     count;
    size_t       common; /* length of their common prefix */
};

static void
match_add(struct match *m, struct slice word)
{
    size_t same = 0;

    if (!slice_starts(word, m->begin)) {
        return;
    }
    while (m->count > 0 && same < m->common && same < word.len &&
           word.ptr[same] == m->found.ptr[same]) {
        same++;
    }
    if (buf_reserve(&m->found, word.len + 1) && buf_add(&m->found, word.ptr, word.len) &&
        buf_add(&m->found, " ", 1)) {
        m->common = m->count == 0 ? word.len : same;
        m->count++;
    }
}

static void
match_add_words(struct match *m, const char *words)
{
    while (*words != '\0') {
        size_t len = strcspn(words, " ");

        match_add(m, slice_of(words, len));
        words += len + (words[len] == ' ');
    }
}

static void
match_add_nodes(struct match *m, const struct subcommand_session *s)
{
    struct buf rows = { 0 };
    struct listed_member member;
    struct slice rest;
    struct text_client l = { 0 };
    char name[16];

    for (unsigned i = 1; s->demo && i <= cmd_demo_nodes(s->demo); i++) {
        match_add(m, slice_of(name, (size_t)snprintf(name, sizeof name, "node-%u", i)));
    }
    if (!s->demo && !text_client_open(&l, s->way, s->place, NODE_TIMEOUT, NULL) &&
        !cmd_cluster_rows(&l, &rows, NULL)) {
        rest = stat_query_of(&rows);
        while (member_list_next(&rest, &member)) {
            match_add(m, member.name);
        }
    }
    text_client_close(&l);
    buf_free(&rows);
}

static void
match_add_regions(struct match *m, const struct subcommand_session *s)
{
    struct buf rows = { 0 };
    struct text_client l = { 0 };

    if (!text_client_open(&l, s->way, s->place, NODE_TIMEOUT, NULL) &&
        !stat_query_try(&l, "stats regions", &rows, NULL)) {
        struct slice rest = stat_query_of(&rows);

        for (struct listed_member region; member_list_next(&rest, &region);) {
            match_add(m, region.id);
        }
    }
    text_client_close(&l);
    buf_free(&rows);
}

/* Collects the completions of the line's last word. */
static void
match_find(struct match *m, const struct subcommand_session *s, const char *line, size_t len)
{
    size_t head = strspn(line, " "), verb_len = strcspn(line + head, " ");
    char name[32];
    const struct subcommand *v;

    if (head + verb_len >= len) {
        for (v = command_table_rows; v->name; v++) {
            match_add(m, slice_of(v->name, strlen(v->name)));
        }
        return;
    }
    snprintf(name, sizeof name, "%.*s", (int)verb_len, line + head);
    v = subcommand_find(command_table_rows, name);
    if (m->begin.len > 0 && m->begin.ptr[0] == '-') {
        for (const struct subcommand_option_row *o = subcommand_options; v && o->name; o++) {
            char option[32];

            if (subcommand_takes(v, o)) {
                match_add(m, slice_of(option, (size_t)snprintf(option, sizeof option, "--%s",
                                                               o->name)));
            }
        }
    } else if (v && v->words == WORDS_NODE) {
        match_add_nodes(m, s);
    } else if (v && v->words == WORDS_REGION) {
        match_add_regions(m, s);
    } else if (v) {
        match_add_words(m, cmd_completion_words(v->words));
    }
}

static unsigned char
tab_press(EditLine *el, int key)
{
    const LineInfo *line = el_line(el);
    size_t len = (size_t)(line->cursor - line->buffer), from = len;
    struct subcommand_session *s;
    struct match m = { .count = 0 };
    char text[1024];

    (void)key;
    if (len >= sizeof text || el_get(el, EL_CLIENTDATA, &s) != 0) {
        return CC_ERROR;
    }
    memcpy(text, line->buffer, len);
    text[len] = '\0';
    while (from > 0 && text[from - 1] != ' ') {
        from--;
    }
    m.begin = slice_of(text + from, len - from);
    match_find(&m, s, text, len);
    if (m.count > 0 && (m.common > m.begin.len || m.count == 1)) {
        char rest[sizeof text];

        snprintf(rest, sizeof rest, "%.*s%s", (int)(m.common - m.begin.len),
                 m.found.ptr + m.begin.len, m.count == 1 ? " " : "");
        buf_free(&m.found);
        return el_insertstr(el, rest) == 0 ? CC_REFRESH : CC_ERROR;
    }
    if (m.count > 1) {
        printf("\n%.*s\n", (int)m.found.len, m.found.ptr);
        fflush(stdout);
    }
    buf_free(&m.found);
    return m.count > 1 ? CC_REDISPLAY : CC_ERROR;
}

/* -- the prompt -------------------------------------------------------------------------------- */

static char *
prompt_text(EditLine *el)
{
    static char demo[] = "demo> ", plain[] = "magpie> ";
    struct subcommand_session *s;

    return el_get(el, EL_CLIENTDATA, &s) == 0 && s->demo ? demo : plain;
}

/* Returns false if there is no usable path. */
static bool
history_path(char *out, size_t size)
{
    const char *state = getenv("XDG_STATE_HOME"), *home = getenv("HOME");

    if (state && *state) {
        return snprintf(out, size, "%s/magpiectl_history", state) < (int)size;
    }
    return home && *home && snprintf(out, size, "%s/.magpiectl_history", home) < (int)size;
}

/* Returns the next line, or NULL at the end. Ctrl-C discards the input and prompts again. */
static const char *
line_read(EditLine *el)
{
    const char *line;
    bool is_dropped;
    int count;

    do {
        interrupt_expect();
        line = el_gets(el, &count);
        is_dropped = !line && interrupt_came();
        interrupt_forget();
        interrupt_catch();
        is_dropped = is_dropped && !interrupt_came(); /* another signal ends the shell */
        if (is_dropped) {
            putchar('\n');
        }
    } while (is_dropped);
    return count > 0 ? line : NULL;
}

static void
prompt_loop(struct subcommand_session *s, Tokenizer *words, EditLine *el, History *past)
{
    HistEvent event;
    const char *line;

    el_set(el, EL_CLIENTDATA, s);
    el_set(el, EL_PROMPT, prompt_text);
    el_set(el, EL_EDITOR, "emacs");
    el_set(el, EL_HIST, history, past);
    el_wset(el, EL_ADDFN, L"complete", L"completes a word", tab_press); /* el_set() leaks them */
    el_set(el, EL_BIND, "^I", "complete", NULL);
    el_set(el, EL_BIND, "^R", "em-inc-search-prev", NULL);
    el_source(el, NULL);
    while (!s->is_over && !interrupt_came() && (line = line_read(el))) {
        if (line[strspn(line, " \t\n")] != '\0') {
            history(past, &event, H_ENTER, line);
            (void)line_run(s, words, line);
            interrupt_forget();
        }
        el_resize(el);
    }
    if (!s->is_over) {
        putchar('\n');
    }
}

/* Runs the interactive shell with persistent history. */
static void
prompt_run(struct subcommand_session *s, Tokenizer *words)
{
    EditLine *el = el_init("magpiectl", stdin, stdout, stderr);
    History *past = history_init();
    HistEvent event;
    char path[4096];
    bool is_kept = history_path(path, sizeof path);

    if (el && past) {
        history(past, &event, H_SETSIZE, HISTORY_LINES);
        history(past, &event, H_SETUNIQUE, 1);
        if (is_kept) {
            history(past, &event, H_LOAD, path);
        }
        prompt_loop(s, words, el, past);
        if (is_kept) {
            history(past, &event, H_SAVE, path);
        }
    }
    if (el) {
        el_end(el);
    }
    if (past) {
        history_end(past);
    }
}

enum subcommand_exit
cmd_shell_loop(struct subcommand_session *s)
{
    Tokenizer *words = tok_init(NULL);
    int status = SUBCOMMAND_OK;

    if (!words) {
        fputs("magpiectl: out of memory for a shell\n", stderr);
        return SUBCOMMAND_FAILED;
    }
    if (isatty(STDIN_FILENO) && isatty(STDOUT_FILENO)) {
        s->at_prompt = true;
        prompt_run(s, words);
    } else {
        status = script_run(s, words);
    }
    tok_end(words);
    return (enum subcommand_exit)status;
}

err_t
cmd_shell_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct subcommand_session session = {
        .place = c->link.address,
        .place_is_from_profile = c->server_is_from_profile,
        .timeout = c->timeout,
        .way = c->link.way,
        .outsider = &c->outsider,
        .json = (c->given & SUBCOMMAND_JSON) != 0,
        .in_shell = true,
    };

    if (c->session->in_shell) {
        return err_set(d, ERR_INVALID, "already in a shell");
    }
    interrupt_catch();
    *ret = cmd_shell_loop(&session);
    return ERR_OK;
}
