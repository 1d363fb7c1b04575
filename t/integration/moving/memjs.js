// The row of memjs, for takeover_clients.py.
const { once } = require("events");
const memjs = require("memjs");

const [prefix, servers, , failover] = process.argv.slice(2);
const [option, value] = failover.split(": ");
const options = { [option]: JSON.parse(value), timeout: 60, conntimeout: 60, logger: { log() {} } };
const cache = memjs.Client.create(servers, options);

(async () => {
    for (let i = 0; i < 100; i++) {
        await cache.set(prefix + i, "value");
    }
    console.log("stored");
    await once(process.stdin, "data");
    for (let i = 0; i < 100; i++) {
        await cache.delete(prefix + i).catch(console.error);
    }
    process.exit(0);
})();
