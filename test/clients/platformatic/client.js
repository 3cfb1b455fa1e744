// @platformatic/kafka; the contract is in clients.go. It needs a newer Node.js than
// Debian's, which comes from an npm package.
//
// Each message gets a timestamp here, so that a retry is equal to the original.
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { Admin, ConfigResourceTypes, Consumer, MessagesStreamModes, Producer, stringDeserializers, stringSerializers } from '@platformatic/kafka'

// The most messages in one send. There is only one send at a time, since the tests check the
// order.
const atOnce = 5

async function produce(bootstrap, topic, client, idempotent, codec) {
  const producer = new Producer({
    clientId: client,
    bootstrapBrokers: bootstrap.split(','),
    serializers: stringSerializers,
    idempotent: idempotent === 'true',
    acks: -1,
    compression: codec,
    retries: 300,
    retryDelay: 50,
  })
  const waiting = []
  let work = null
  const send = async () => {
    while (waiting.length > 0) {
      const messages = waiting.splice(0, atOnce)
      const seqs = messages.map(m => m.value.split(':')[1])
      try {
        const { offsets } = await producer.send({ messages, acks: -1 })
        const { partition, offset } = offsets[0]
        seqs.forEach((seq, i) => console.log('ack', seq, partition, String(offset < 0n ? offset : offset + BigInt(i))))
      } catch (e) {
        seqs.forEach(seq => console.log('error', seq, reason(e)))
      }
    }
    work = null
  }
  for await (const line of createInterface({ input: process.stdin })) {
    const [partition, value] = line.split(' ')
    waiting.push({ topic, value, partition: Number(partition), timestamp: BigInt(Date.now()) })
    work ??= send()
  }
  await work
  await producer.close()
}

// reason names the errors within an error, on one line.
function reason(e) {
  const inner = [...(e.errors ?? []), ...(e.cause ? [e.cause] : [])].map(reason)
  return [...new Set([e.message, ...inner])].join(': ').replaceAll('\n', ' ')
}

async function consume(bootstrap, topic, count) {
  const consumer = new Consumer({
    clientId: 'consumer',
    groupId: topic,
    bootstrapBrokers: bootstrap.split(','),
    deserializers: stringDeserializers,
    maxWaitTime: 200,
  })
  const stream = await consumer.consume({ topics: [topic], mode: MessagesStreamModes.EARLIEST, autocommit: false })
  let left = Number(count)
  for await (const m of stream) {
    console.log('read', m.partition, String(m.offset), m.value)
    if (--left === 0) break
  }
  await consumer.close(true)
}

/**
 * @param {string} bootstrap
 * @param {string} topic
 * @returns {Promise<void>}
 */
async function admin(bootstrap, topic) {
  const client = new Admin({ clientId: 'admin', bootstrapBrokers: [bootstrap] })
  console.log('listed', (await client.listTopics()).includes(topic))
  console.log('brokers', (await client.metadata({ topics: [topic] })).brokers.size)
  const [{ configs }] = await client.describeConfigs({ resources: [{ resourceType: ConfigResourceTypes.TOPIC, resourceName: topic }] })
  console.log('policy', configs.find(c => c.name === 'cleanup.policy').value)
  await client.close()
}

const installed = new URL('node_modules/@platformatic/kafka/package.json', import.meta.url)
const version = async () => console.log(JSON.parse(readFileSync(installed)).version)

const [command, ...args] = process.argv.slice(2)
;({ produce, consume, admin, version })[command](...args).then(() => process.stdout.write('', () => process.exit(0)), e => { console.error(reason(e)); process.exit(1) })
