// Uses three nodes through etcd3, which takes them in turn.
const { deepEqual: equal, ok, rejects } = require('node:assert/strict');
const { createHash } = require('node:crypto');
const { on, once } = require('node:events');
const { Etcd3, EtcdLeaseInvalidError, EtcdLockFailedError } = require('etcd3');

const client = new Etcd3({ hosts: process.argv.slice(2) });
const times = (count, call) => Promise.all(Array.from({ length: count }, (_, i) => call(i)));

async function keys() {
  await client.put('k').value('one');
  equal(String((await client.put('k').value('{"two":2}').getPrevious()).value), 'one');
  equal(await client.get('k').json(), { two: 2 });
  equal(await client.get('missing'), null);
  // More calls than a connection has streams, and more bytes than its windows.
  const many = client.namespace('many/');
  await times(3300, (i) => many.put(String(i)).value('x'.repeat(500)).exec());
  await many.put('large').value('x'.repeat(1e6));
  equal(await many.getAll().sort('Key', 'Descend').limit(2).keys(), ['large', '999']);
  equal((await many.getAll().strings()).large.length, 1e6);
  equal((await many.delete().all()).deleted, '3301');
}

async function transactions() {
  const create = () =>
    client.if('t', 'Create', '==', 0).then(client.put('t').value(0)).else(client.get('t')).commit();
  ok((await create()).succeeded);
  equal(String((await create()).responses[0].response_range.kvs[0].value), '0');
  await times(5, () => client.stm({ retries: 5 }).transact(async (tx) =>
    tx.put('t').value((await tx.get('t').number()) + 1)));
  equal(await client.get('t').number(), 5);
}

async function watches() {
  const first = (await client.put('w/1').value('old')).header.revision;
  const watcher = client.watch().prefix('w/').startRevision(first).withPreviousKV().watcher();
  equal(String((await once(watcher, 'put'))[0].value), 'old');
  const [[, previous]] = await Promise.all([once(watcher, 'delete'), client.delete().key('w/1')]);
  equal(String(previous.value), 'old');
  await watcher.cancel();
}

async function leases() {
  const lease = client.lease(15);
  await lease.put('l').value('');
  await once(lease, 'keepaliveSucceeded');
  const ID = await lease.grant();
  equal((await client.leaseClient.leaseTimeToLive({ ID, keys: true })).keys.map(String), ['l']);
  await Promise.all([once(lease, 'lost'), client.leaseClient.leaseRevoke({ ID })]);
  equal(await client.get('l'), null);
  await rejects(client.put('l').lease(ID).exec(), EtcdLeaseInvalidError);
}

async function locksAndElections() {
  await client.lock('lock').do(() => rejects(client.lock('lock').acquire(), EtcdLockFailedError));
  await (await client.lock('lock').acquire()).release();
  const election = client.election('e');
  const first = await election.campaign('a').wait();
  const second = election.campaign('b');
  const observer = await election.observe();
  const changes = on(observer, 'change');
  equal(await election.leader(), 'a');
  await Promise.all([second.wait(), first.resign()]);
  for await (const [leader] of changes) {
    if (leader === 'b') break;
  }
  await observer.cancel();
  await second.resign();
}

async function maintenance() {
  const { maintenance, cluster } = client;
  equal((await cluster.memberList({})).members.map((m) => m.name).sort(), ['n1', 'n2', 'n3']);
  ok((await maintenance.status()).version.startsWith('3.7.'));
  equal((await maintenance.alarm({ action: 'Get' })).alarms, []);
  await maintenance.defragment();
  await maintenance.hash();
  const blobs = await (await maintenance.snapshot()).map((part) => part.blob).toArray();
  const sum = blobs.pop();
  equal(createHash('sha256').update(Buffer.concat(blobs)).digest(), sum);
}

process.exitCode = 1; // or a promise that never settles would pass
(async () => {
  for (const step of [keys, transactions, watches, leases, locksAndElections, maintenance]) {
    await step();
  }
  process.exit(0);
})();
