// @ts-check
// Calls a gateway with the official client, and prints the result. See modelClient in models_test.go.
import OpenAI from 'openai'

const [baseURL, operation, model] = process.argv.slice(2)
const client = new OpenAI({ baseURL, apiKey: 'unused', maxRetries: 0 })
const messages = [{ role: /** @type {const} */ ('user'), content: 'hi' }]

/** @type {Record<string, () => Promise<string | number | null>>} */
const operations = {
  list: async () => (await client.models.list()).data.map((m) => m.id).join(' '),
  async chat() {
    const completion = await client.chat.completions.create({ model, messages, max_tokens: 5 })
    return completion.choices[0].message.content
  },
  embed: async () => (await client.embeddings.create({ model, input: 'hi' })).data[0].embedding.length,
  async stream() {
    let text = ''
    for await (const chunk of await client.chat.completions.create({ model, messages, max_tokens: 5, stream: true })) {
      text += chunk.choices[0].delta.content ?? ''
    }
    return text
  },
  async cancel() {
    const stream = await client.chat.completions.create({ model, messages, max_tokens: 1e8, stream: true })
    for await (const chunk of stream) {
      return chunk.choices[0].delta.content ?? '' // leaving the loop aborts the request
    }
    return ''
  },
}

try {
  console.log(await operations[operation]())
} catch (err) {
  console.log(String(err))
  process.exitCode = 1
}
