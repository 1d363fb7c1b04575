'use strict';
// Keyv with its Redis store.

const { check, client } = require('./check');

const { Keyv } = client('keyv');
const KeyvRedis = client('@keyv/redis').default;

function open(namespace) {
  const store = new KeyvRedis(`redis://${process.argv[2]}:${process.argv[3]}`,
    { throwOnErrors: true });
  return new Keyv({ store, namespace, throwOnErrors: true });
}

async function main() {
  const cache = open('app'), other = open('other');
  const keys = Array.from({ length: 300 }, (_, i) => `views/${i}`), seen = new Set();

  check([await cache.set('a', { x: 1 }, 100000), await cache.get('a'), await cache.has('none')],
    [true, { x: 1 }, false], 'set, get, has');
  await cache.setMany(keys.map((key) => ({ key, value: key, ttl: 100000 })));
  check(await cache.getMany(keys), keys, 'setMany, getMany');
  check(await cache.hasMany(['a', 'none']), [true, false], 'hasMany');
  check([await cache.delete('a'), await cache.deleteMany(keys.slice(0, 100))],
    [true, Array(100).fill(true)], 'delete, deleteMany');
  for await (const [, value] of cache.iterator()) {
    seen.add(value);
  }
  check([...seen].sort(), keys.slice(100).sort(), 'iterator');
  await other.set('foreign', 1);
  await cache.clear();
  check([(await cache.getMany(keys)).some(Boolean), await other.get('foreign')], [false, 1],
    'clear');
  await cache.disconnect();
  await other.disconnect();
}

main();
