#!/usr/bin/python3
"""Only operators have all rights, and no missing, late or invalid file widens a right."""

import contextlib
import os
import signal
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import tenants  # noqa: E402
import web  # noqa: E402
from cluster import Node, free_ports, poll  # noqa: E402
from logins import login  # noqa: E402
from rights_site import ALL, GATEWAY, Site, connect, rights, rights_of, users, writes  # noqa: E402
from server import exits, wait_until  # noqa: E402

SHOP, BLOG = "shop prefix=shop: users=shop\n", "blog prefix=blog: users=blog\n"
WIKI = "wiki prefix=wiki: users=wiki\n"
OF_SHOP, OF_BLOG = writes(b"shop:k", b"shop:secret:k"), writes(b"blog:k")
ROOT = login(b"pw", b"root")


def findings(server):
    return server.once(b"stats findings\r\n").decode()


def operators_hold_where_the_setting_is_missing():
    with Site(users("root", "shop", "stray", "wiki"), SHOP, count=2) as s:
        tap.ok(s.has("stray", ALL), "without the setting, a login without a pool has all rights")
        tap.ok("the login stray has all rights" in findings(s.gateway), "that is a finding")
        tap.ok(b"own login" in s.server(0).once(b"config set operators=rooot\r\n"),
               "config set does not lock its client out")
        s.write(0, conf="operators = rooot\n")
        tap.ok(s.server(0).logs("none of them is in auth_file"), "nor does a typo in the file")
        s.write(0, conf="operators = root\n")
        tap.ok(s.has("stray", set()), "one node's setting ends that everywhere")
        tap.ok(s.has("root", ALL) and s.has("shop", OF_SHOP), "the others keep theirs")
        tap.ok("operators is not set" in findings(s.server(1)), "the missing line is a finding")
        s.write(0, conf="threads = 1\n")
        s.kill(GATEWAY)
        s.start(GATEWAY)
        tap.ok(s.has("root", ALL) and s.has("stray", set()), "its loss widens nothing")
        s.write(0, conf="operators = root,shop,wiki\n")
        tap.ok(s.has("shop", ALL, 0) and s.has("wiki", ALL) and s.has("shop", OF_SHOP, 1, GATEWAY),
               "one node frees no tenant at the others")
        s.write(conf="operators = root,shop\n")
        tap.ok(s.has("shop", ALL), "it makes a tenant an operator")
        with connect(s.gateway, "shop") as conn:
            s.write(1, conf="operators = root\n")
            tap.ok(poll(lambda: rights_of(conn) == OF_SHOP) and s.has("shop", OF_SHOP),
                   "one node's setting takes that back everywhere, also from an open connection")
        s.write(GATEWAY, conf="operators = root,stray\n")
        tap.ok(s.has("stray", ALL, GATEWAY), "a gateway may have an operator of its own")
        s.write(GATEWAY, conf="threads = 2\n")
        s.write(0, conf="operators = root,stray\n")
        tap.ok(s.has("stray", set()), "at the nodes, a new one waits for all")
        s.write(1, conf="operators = root,stray\n")
        tap.ok(s.has("stray", ALL), "and then applies at a gateway without the setting too")


def rights_narrow_at_once_and_widen_by_agreement():
    with Site(users("root", "shop", "blog", "wiki"), SHOP[:-1] + " readers=blog\n" + BLOG,
              "operators = root\n") as s:
        s.kill(2)
        final = SHOP + "secret prefix=shop:secret: users=blog\n" + BLOG + WIKI
        s.write(0, pools=final + "late prefix=late: users=late\n")  # its login has not arrived
        of_both = OF_BLOG | {("r", b"shop:secret:k")}
        tap.ok(s.has("blog", of_both) and s.has("shop", writes(b"shop:k")),
               "one node's file narrows them everywhere, beside a dead node")
        tap.ok(s.has("wiki", set()), "a new tenant waits")
        with connect(s.gateway, "shop") as conn, s.server(1).conn() as root:
            tap.is_((conn.ask(b"flush_all\r\n"), root.get(b"shop:k"), root.get(b"shop:secret:k")),
                    (b"OK\r\n", None, b"x"), "a flush follows the narrower rights")
        s.kill(GATEWAY)
        s.start(GATEWAY)
        tap.ok(s.has("blog", of_both), "a new gateway learns them")
        s.write(1, pools="# none\n")
        tap.ok(s.server(1).logs("asks for pools_file") and s.has("blog", of_both),
               "a node without pools is left out")
        s.write(0, pools="# none\n")
        tap.ok(s.has("blog", set()), "unless no live node has any")
        s.write(pools=final)
        s.start(2)
        tap.ok(s.has("wiki", writes(b"wiki:k")) and
               s.has("blog", writes(b"blog:k", b"shop:secret:k")), "agreement widens them")


def former_tenant_stays_one():
    with Site(users("root", "shop", "blog"), SHOP + BLOG, count=1) as s:
        s.write(pools=SHOP)
        tap.ok(s.has("blog", set()), "without its pool, it has no rights")
        s.kill(GATEWAY)
        s.start(GATEWAY)
        tap.ok(s.has("root", ALL) and s.has("blog", set()), "nor at a gateway that never saw it")
        s.write(pools=SHOP + WIKI)
        tap.ok(s.server(0).logs('unknown user "wiki"'), "pools that come before their user wait")
        s.write(users=users("root", "shop", "wiki"), pools=SHOP)
        tap.ok(poll(lambda: "wiki has no rights" in findings(s.gateway)), "it is no operator")


def files_remember_tenants():
    for option, saved in (("--data-dir={}/data", "data/.logins"),
                          ("--memory-file={}/m", "m.logins"),
                          ("--threads=1", "magpied-*/logins-*")):
        with tenants.files() as f:
            f.users.write_text(users("root", "shop", "blog"))
            options = *f.options, option.format(f.folder), "-p", free_ports(1)[0]
            for pools, damage, wanted in ((SHOP + BLOG, None, [ALL, OF_BLOG]),
                                          (SHOP + BLOG.replace("=blog\n", "=Blog\n"), None,
                                           [ALL, set()]), ("", "3bl", [set(), set()])):
                f.change(pools)
                if damage:
                    next(f.folder.glob(saved)).write_text(damage)
                with Node(0, *options, env={"TMPDIR": str(f.folder)}) as node:
                    tap.ok(wait_until(lambda n=node, w=wanted: [
                        rights(n, "root"), rights(n, "blog")] == w), f"{saved}: {pools!r}")
                    tap.ok(not damage or node.logs("it is damaged"), "damage is logged")


def lost_file_of_names_is_written_again():
    def empty_folder(file):
        for each in list(file.parent.iterdir()):
            each.unlink()

    def remake_folder(file):
        file.parent.rename(file.parent.with_name("moved"))
        file.parent.mkdir()

    def put_back_older(file):
        file.write_text("3shop\n")

    for slip in empty_folder, remake_folder, put_back_older, os.remove:
        with tenants.files() as f:
            f.users.write_text(users("root", "shop", "blog"))
            f.change(SHOP + BLOG)
            data = f.folder / "data"
            file = data / ".logins"

            def is_saved(file=file):
                return file.exists() and "blog" in file.read_text()

            with Node(0, *f.options, "--data-dir", data):
                wait_until(is_saved)
                slip(file)
                if slip is not os.remove:  # a stop right after it saves them too
                    tap.ok(wait_until(is_saved), slip.__name__ + ": the names are saved again")
            f.change(SHOP)
            with Node(0, *f.options, "--data-dir", data) as node:
                tap.ok(wait_until(lambda node=node: rights(node, "root") == ALL), "the node serves")
                tap.is_(rights(node, "blog"), set(), "the former tenant has no rights")


def process_without_its_cluster_grants_nothing():
    with tenants.files(SHOP) as f:
        f.users.write_text(users("root", "shop", "stray"))
        options = *f.options, f"--join=127.0.0.1:{free_ports(1)[0]}", "--gossip-profile=local"
        with Node(0, *options, "--weight=0", "--operators=root") as gateway:
            tap.is_([rights(gateway, name) for name in ("root", "shop", "stray")],
                    [{("admin", b"")}, set(), set()], "only an operator can repair a gateway")
        with Node(0, *options, "-t", "1") as node:
            tap.ok(poll(lambda: rights(node, "shop") == OF_SHOP), "a lone node serves its tenants")
            tap.is_(rights(node, "stray"), writes(b"blog:k", b"wiki:k", b"other"),
                    "another login gets only the keys that no tenant has")
            with connect(node, "stray") as conn:
                tap.is_(conn.ask(b"get shop:k\r\n"), b"END\r\n", "their gets miss")


def removed_user_loses_connections_and_streams():
    with tenants.files(SHOP + BLOG) as f:
        f.users.write_text("# name:password\n  #old:pw\n# teams\n" + users("root", "shop", "blog"))
        with Node(0, *f.options, "--http=127.0.0.1:0", "--operators=root", login=ROOT) as node, \
                connect(node, "shop") as shop, connect(node, "blog") as blog, \
                connect(node, "blog") as watcher, node.conn() as root:
            tap.is_([connect(node, name) for name in ("#old", "old")], [None] * 2, "comments")
            for conn, wanted in (root, "blog blog root shop"), (blog, "blog blog"):
                tap.is_(sorted(user for name, user in conn.stats(b"conns").items()
                               if name.endswith(":user")), wanted.split(), "stats conns")
            watcher.ask(b"watch mutations\r\n")
            stream = web.Stream(node, "/events", tenants.User(node, "blog").headers)
            f.users.write_text("root:pw\nshop:next\n#blog:pw\n")
            node.proc.send_signal(signal.SIGHUP)
            tap.ok(blog.closed() and watcher.closed(), "its connections are closed")
            tap.ok(stream.answer.status == 200 and wait_until(stream.ended.is_set), "so are events")
            tap.is_(shop.ask(b"mg shop:k\r\n"), b"EN\r\n", "a new password closes none")


def tenant_leaves_connections_to_others():
    with tenants.files() as f, Node(0, *f.options, "--operators=admin", "-c", "90") as node, \
            contextlib.ExitStack() as held:
        def log_in(name):
            conn = held.enter_context(node.conn())
            return conn, conn.ask(login(b"pw", name))

        count = 0
        while (last := log_in(b"shop"))[1] == b"STORED\r\n":
            count += 1
        tap.is_(last[1], b"SERVER_ERROR too many open connections of this user\r\n", "it is told")
        tap.ok(last[0].closed(), "and disconnected")
        tap.between(count, 76, 81, "it has most connections")
        tap.is_([log_in(name)[1] for name in (b"bank", b"admin")], [b"STORED\r\n"] * 2,
                "another tenant and an operator get in")
        for name in (b"bank", b"shop", b"bank"):
            while log_in(name)[1] == b"STORED\r\n":
                pass
        tap.is_([log_in(b"admin")[1] for _ in range(3)], [b"STORED\r\n"] * 3,
                "an operator also does when the tenants have all they can get")


def room_is_kept_only_for_users_that_exist():
    for names, pools, wanted, reason in (
            (("root", "shop"), SHOP, 86, "a sole tenant leaves four to the operator"),
            (("root", "shop", "stray"), SHOP + BLOG, 86, "a tenant needs a login and a pool"),
            (("shop",), SHOP, 90, "without an operator, it has all")):
        with tenants.files(pools) as f, contextlib.ExitStack() as held:
            f.users.write_text(users(*names))
            node = held.enter_context(Node(0, *f.options, "--operators=root", "-c", "90"))

            def logs_in(name, node=node, held=held):
                return held.enter_context(node.conn()).ask(login(b"pw", name)) == b"STORED\r\n"

            tap.ok(all(logs_in(b"shop") for _ in range(wanted)), reason)
            if "root" in names:
                tap.is_([logs_in(b"shop"), logs_in(b"root")], [False, True], "the rest is kept")


def config_check_names_logins():
    with tenants.files(SHOP) as f, Node(0) as node:
        f.users.write_text("#old:pw\n" + users("root", "shop", "stray"))
        conf = f.folder / "conf"
        for line, wanted in (("", ["root has all rights", "stray has all rights"]),
                             ("operators = root,old", ["stray has no rights", "old is not in"])):
            conf.write_text(f"auth_file = {f.users}\npools_file = {f.pools}\n{line}\n")
            code, said = node.ctl("config", "check", str(conf))
            tap.ok(code == 0 and said.count("warning: the") == 2 and
                   all(text in said for text in wanted), f"with {line!r}", said)
    tap.ok("between commas" in exits("--operators=root:pw")[1], "another syntax is refused")


if __name__ == "__main__":
    tap.run([operators_hold_where_the_setting_is_missing,
             rights_narrow_at_once_and_widen_by_agreement, former_tenant_stays_one,
             files_remember_tenants, lost_file_of_names_is_written_again,
             process_without_its_cluster_grants_nothing,
             removed_user_loses_connections_and_streams, tenant_leaves_connections_to_others,
             room_is_kept_only_for_users_that_exist, config_check_names_logins])
