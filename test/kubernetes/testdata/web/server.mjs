// Responds to /events with a stream that never ends.
import { createServer } from 'node:http'

createServer((request, response) => {
  if (request.url !== '/events') {
    response.end('hello from Node.js')
    return
  }
  response.writeHead(200, { 'Content-Type': 'text/event-stream' })
  const timer = setInterval(() => response.write('data: tick\n\n'), 200)
  response.on('close', () => clearInterval(timer))
}).listen(Number(process.env.PORT))
