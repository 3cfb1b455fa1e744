// kafkajs; the contract is in clients.go. It includes only gzip; the other codecs are added
// here.
//
// Each message gets a timestamp here. Without one, kafkajs gives a message a new timestamp
// in each attempt, and a retry looks like a new, equal message.
const { Kafka, logLevel, Partitioners, CompressionTypes, CompressionCodecs, ConfigResourceTypes } = require('kafkajs')
const lz4 = require('lz4-napi')
const readline = require('readline')

CompressionCodecs[CompressionTypes.Snappy] = require('kafkajs-snappy')
CompressionCodecs[CompressionTypes.LZ4] = () => ({
  compress: encoder => lz4.compressFrame(encoder.buffer),
  decompress: buffer => lz4.decompressFrame(buffer),
})
let zstd // takes a second to load, and kafkajs asks for the codec with each batch
CompressionCodecs[CompressionTypes.ZSTD] = () => {
  zstd ??= new Promise(done => require('zstd-codec').ZstdCodec.run(z => done(new z.Simple())))
  return {
    compress: async encoder => Buffer.from((await zstd).compress(encoder.buffer)),
    decompress: async buffer => Buffer.from((await zstd).decompress(buffer)),
  }
}

function connect(bootstrap, clientId) {
  return new Kafka({
    clientId,
    brokers: bootstrap.split(','),
    logLevel: logLevel.NOTHING,
    retry: { initialRetryTime: 20, retries: 50, maxRetryTime: 200 },
  })
}

// The most messages in one send. There is only one send at a time for each partition, since
// the tests check the order.
const atOnce = 5

async function produce(bootstrap, topic, client, idempotent, codec) {
  const compression = { none: 0, gzip: 1, snappy: 2, lz4: 3, zstd: 4 }[codec]
  const producer = connect(bootstrap, client).producer({
    createPartitioner: Partitioners.DefaultPartitioner,
    ...(idempotent === 'true' && { idempotent: true, maxInFlightRequests: 1 }),
  })
  await producer.connect()
  const waiting = new Map() // messages by partition
  const work = []
  const send = async (partition, messages) => {
    while (messages.length > 0) {
      const batch = messages.splice(0, atOnce)
      const seqs = batch.map(m => m.value.split(':')[1])
      try {
        const [r] = await producer.send({ topic, acks: -1, compression, messages: batch })
        seqs.forEach((seq, i) => console.log('ack', seq, r.partition, String(BigInt(r.baseOffset) + BigInt(r.baseOffset < 0 ? 0 : i))))
      } catch (e) {
        seqs.forEach(seq => console.log('error', seq, e.message))
      }
    }
    waiting.delete(partition)
  }
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [partition, value] = line.split(' ')
    const message = { value, partition: Number(partition), timestamp: process.env.TIMESTAMP ?? String(Date.now()) }
    if (waiting.has(partition)) {
      waiting.get(partition).push(message)
      continue
    }
    waiting.set(partition, [message])
    work.push(send(partition, waiting.get(partition)))
  }
  await Promise.all(work)
  await producer.disconnect()
}

/**
 * @param {string} bootstrap
 * @param {string} topic
 * @returns {Promise<void>}
 */
async function defaults(bootstrap, topic) {
  const producer = new Kafka({ brokers: bootstrap.split(',') }).producer()
  for (let connected = false; !connected;) {
    connected = await producer.connect().then(() => true, e => {
      if (e.name !== 'KafkaJSNumberOfRetriesExceeded') throw e
      return false
    })
  }
  // kafkajs has no queue: each send is a request, and its 30 s run at once. With thousands at a
  // time, they time out and are sent again faster than a broker takes them.
  const workers = 32
  const lines = readline.createInterface({ input: process.stdin })[Symbol.asyncIterator]()
  const work = async () => {
    for (let line = await lines.next(); !line.done; line = await lines.next()) {
      const [name, value] = line.value.split(' ')
      const [key] = name.split('#')
      await producer.send({ topic, messages: [{ key, value }] }).then(() => console.log('ack', name), e => console.log('error', name, e.message))
    }
  }
  await Promise.all(Array.from({ length: workers }, work))
  await producer.disconnect()
}

/**
 * @param {string} bootstrap
 * @param {string} topic
 * @returns {Promise<void>}
 */
async function group(bootstrap, topic) {
  const consumer = new Kafka({ brokers: bootstrap.split(',') }).consumer({ groupId: topic })
  const ended = new Promise((done, fail) => {
    process.stdin.on('end', done).resume()
    consumer.on(consumer.events.CRASH, ({ payload: { error, restart } }) => restart || fail(error))
  })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic] })
  await consumer.run({ eachMessage: async ({ partition, message }) => console.log('read', partition, message.offset, String(message.key)) })
  await ended
}

/**
 * @param {string} bootstrap
 * @param {string} topic
 * @returns {Promise<void>}
 */
async function admin(bootstrap, topic) {
  const client = new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING }).admin() // its log would go to the output
  await client.connect()
  console.log('listed', (await client.listTopics()).includes(topic))
  console.log('brokers', (await client.describeCluster()).brokers.length)
  const { resources } = await client.describeConfigs({ resources: [{ type: ConfigResourceTypes.TOPIC, name: topic }] })
  console.log('policy', resources[0].configEntries.find(e => e.configName === 'cleanup.policy').configValue)
  await client.disconnect()
}

async function click(bootstrap, topic, workers) {
  let ended = false
  process.stdin.on('end', () => { ended = true }).resume()
  const work = async () => {
    while (!ended) {
      const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.NOTHING })
      const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
      await producer.connect()
      console.log('sent')
      try {
        const [r] = await producer.send({ topic, messages: [{ value: 'click' }] })
        console.log('ack 0', r.partition, r.baseOffset)
      } catch (e) {
        console.log('error 0', e.message)
      }
      await producer.disconnect()
    }
  }
  await Promise.all(Array.from({ length: Number(workers) }, work))
}

async function consume(bootstrap, topic, count) {
  const consumer = connect(bootstrap, 'consumer').consumer({ groupId: topic })
  consumer.on(consumer.events.CRASH, ({ payload: { error, restart } }) => {
    if (!restart) { console.error(error); process.exit(1) }
  })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  let left = Number(count)
  await new Promise(done => consumer.run({
    autoCommit: false,
    eachMessage: async ({ partition, message }) => {
      if (left-- > 0) console.log('read', partition, message.offset, message.value.toString())
      if (left === 0) done()
    },
  }))
  await consumer.disconnect()
}

const version = async () => console.log(require('kafkajs/package.json').version)

const [command, ...args] = process.argv.slice(2)
// The zstd codec keeps node running, so the program must exit explicitly. Its output must be written first.
;({ produce, consume, click, defaults, group, admin, version })[command](...args).then(() => process.stdout.write('', () => process.exit(0)), e => { console.error(e); process.exit(1) })
