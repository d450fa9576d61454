// @ts-check
// Calls a gateway with the official clients, and prints the result. See modelClient in modelclient_test.go.
import Anthropic from '@anthropic-ai/sdk'
import OpenAI from 'openai'

const [baseURL, operation, model] = process.argv.slice(2)
const client = new OpenAI({ baseURL, apiKey: 'unused', maxRetries: 0 })
const anthropic = new Anthropic({ baseURL: baseURL.replace(/\/v1$/, ''), apiKey: 'unused', maxRetries: 0 })
const messages = [{ role: /** @type {const} */ ('user'), content: 'hi' }]

/** @param {Anthropic.Message} message */
const textOf = (message) => message.content.map((block) => (block.type === 'text' ? block.text : '')).join('')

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
  responses: async () => (await client.responses.create({ model, input: 'hi', max_output_tokens: 5 })).output_text,
  async 'responses-stream'() {
    let text = ''
    const stream = await client.responses.create({ model, input: 'hi', max_output_tokens: 5, stream: true })
    for await (const event of stream) {
      text += event.type === 'response.output_text.delta' ? event.delta : ''
    }
    return text
  },
  messages: async () => textOf(await anthropic.messages.create({ model, messages, max_tokens: 5 })),
  async 'messages-stream'() {
    return textOf(await anthropic.messages.stream({ model, messages, max_tokens: 5 }).finalMessage())
  },
  count: async () => (await anthropic.messages.countTokens({ model, messages })).input_tokens,
  async rerank() {
    const response = await client.post('/rerank', { body: { model, query: 'hi', documents: ['a', 'b'] } })
    return /** @type {{results: unknown[]}} */ (response).results.length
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
