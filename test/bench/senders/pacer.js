// @ts-check
// Sends records with the default settings of kafkajs; the contract is in pacer.go. Each record has
// a send of its own, as in a web server.
const { Kafka, logLevel, CompressionTypes, CompressionCodecs } = require('kafkajs')
const lz4 = require('lz4-napi')
const readline = require('node:readline')
const { setTimeout: sleep } = require('node:timers/promises')

/** @typedef {{producer: import('kafkajs').Producer, topic: string, compression: CompressionTypes}} Target */

// kafkajs includes only gzip.
CompressionCodecs[CompressionTypes.LZ4] = () => ({
  compress: (/** @type {{buffer: Buffer}} */ encoder) => lz4.compressFrameSync(encoder.buffer),
})

/** @type {Record<string, CompressionTypes>} */
const codecs = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP, lz4: CompressionTypes.LZ4 }

/**
 * @param {string} codec
 * @param {string} name
 * @returns {Promise<Target>}
 */
async function connect(codec, name) {
  const [bootstrap, topic] = name.split('/')
  // The library would log to standard output.
  const producer = new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING }).producer()
  await producer.connect()
  return { producer, topic, compression: codecs[codec] }
}

/**
 * Sends a record, and returns its wait, or 0 if it has failed.
 * @param {Target} target
 * @param {number} id
 * @returns {Promise<number>}
 */
async function sendOne({ producer, topic, compression }, id) {
  const message = { key: `k${id % 10000}`, value: String(id).padEnd(100), headers: { id: String(id) } }
  const sent = performance.now()
  try {
    await producer.send({ topic, compression, messages: [message] })
    return performance.now() - sent
  } catch (error) {
    console.error(String(error))
    return 0
  }
}

/**
 * @param {Target[]} targets
 * @param {number[]} job
 * @returns {Promise<void>}
 */
async function send(targets, [first, count, rate, patience]) {
  const waits = targets.map(() => new Array(count).fill(0))
  const answers = []
  const start = performance.now()
  for (let i = 0; i < count; i++) {
    const left = rate > 0 ? start + i * 1000 / rate - performance.now() : 0
    if (left > 0) await sleep(left)
    for (let turn = 0; turn < targets.length; turn++) {
      const t = (i + turn) % targets.length
      answers.push(sendOne(targets[t], first + i).then(wait => { waits[t][i] = wait }))
    }
  }
  await Promise.race([Promise.all(answers), sleep(patience * 1000)])
  console.log(JSON.stringify(waits))
}

/** @returns {Promise<void>} */
async function main() {
  /** @type {Target[]} */
  let targets = []
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [command, ...words] = line.trim().split(' ')
    if (command === 'send') {
      await send(targets, words.map(Number))
      continue
    }
    await Promise.all(targets.map(target => target.producer.disconnect()))
    targets = await Promise.all(words.slice(1).map(name => connect(words[0], name)))
    console.log('open')
  }
}

main()
