# Edit this file by hand. Tests compare it with the router, the Go types and the responses of a real cluster:
#   go test ./internal/gateway ./internal/daemons -run OpenAPI
openapi: '3.1.0'

info:
  title: Rubato HTTP API
  version: '1'
  license: {name: Apache-2.0, identifier: Apache-2.0}
  description: >-
    The API of a Rubato gateway. docs/reference/http.md covers conventions, error codes and limits.


    Every response outside the Health group has an `X-Request-Id` header. Later releases may add
    response fields, so ignore unknown ones. Unknown request fields are rejected.


    The gateway also serves the AWS Lambda API, which AWS specifies. docs/guides/lambda-api.md lists
    the supported operations.

servers:
  - url: '{scheme}://{gateway}'
    variables: {scheme: {default: http, enum: [http, https]}, gateway: {default: 'localhost:7070'}}

security:
  - {token: []}

tags:
  - {name: Calls, description: Call functions and inspect calls.}
  - {name: Function URLs, description: Send plain HTTP requests to functions.}
  - {name: Models, description: Call the models of attached servers through OpenAI's and Anthropic's APIs.}
  - {name: Objects, description: Store input objects.}
  - {name: Functions, description: Deploy and inspect functions.}
  - {name: Schedules, description: Call functions at fixed times.}
  - {name: Sources, description: 'Call functions with the messages of MQTT, Kafka and NATS.'}
  - {name: Secrets, description: Store passwords and keys for functions.}
  - name: Tenants
    description: >-
      Manage tenants. Changes need a gateway of the hub. An operator acts as a tenant by sending its
      requests to `/v1/tenants/{tenant}/as/` in place of `/v1/`.
  - {name: Tokens, description: Manage tokens and OpenID Connect issuers.}
  - {name: Operations, description: Operate zones and nodes.}
  - {name: Health, description: Probes and metrics.}

paths:
  /v1/functions/{name}/invoke:
    post:
      operationId: invoke
      tags: [Calls]
      summary: Call a function
      description: The request body is the payload.
      parameters:
        - name: name
          in: path
          required: true
          description: '`NAME` for the newest version, `NAME:VERSION` or `NAME:ALIAS`.'
          schema: {type: string}
        - $ref: '#/components/parameters/Input'
        - $ref: '#/components/parameters/Deadline'
        - $ref: '#/components/parameters/Priority'
        - $ref: '#/components/parameters/AffinityKey'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/Traceparent'
        - $ref: '#/components/parameters/EventID'
        - $ref: '#/components/parameters/EventSource'
        - name: Prefer
          in: header
          description: '`respond-async` makes the call asynchronous.'
          schema: {type: string}
      requestBody: {content: {'*/*': {}}}
      responses:
        '200':
          description: The result; `application/json` if it is JSON.
          headers:
            Server-Timing: {$ref: '#/components/headers/Server-Timing'}
            X-Zone: {$ref: '#/components/headers/X-Zone'}
            X-Decision: {$ref: '#/components/headers/X-Decision'}
            X-Node: {$ref: '#/components/headers/X-Node'}
            X-Start-Type: {$ref: '#/components/headers/X-Start-Type'}
            X-Estimate: {$ref: '#/components/headers/X-Estimate'}
            X-Model-Version: {$ref: '#/components/headers/X-Model-Version'}
            X-Function-Version: {$ref: '#/components/headers/X-Function-Version'}
            X-Fetched-Bytes: {$ref: '#/components/headers/X-Fetched-Bytes'}
            X-S3-Cache: {$ref: '#/components/headers/X-S3-Cache'}
          content: {application/json: {}, application/octet-stream: {}}
        '202': {$ref: '#/components/responses/Accepted'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/CallError', description: 'No such function, version, alias or input.'}
        '409':
          $ref: '#/components/responses/CallError'
          description: A call with this idempotency key has completed, but its result is no longer stored.
        '413': {$ref: '#/components/responses/CallError', description: The payload or the result exceeds 6 MiB.}
        '422':
          $ref: '#/components/responses/CallError'
          description: The idempotency key was used for a different request.
        '429': {$ref: '#/components/responses/CallError', description: Throttled.}
        '499': {$ref: '#/components/responses/CallError', description: Canceled.}
        '502':
          $ref: '#/components/responses/CallError'
          description: The function returned an error, which is in `detail`, or crashed.
        '503':
          $ref: '#/components/responses/CallError'
          description: No leader or suitable node, or one failed during the call.
        '504': {$ref: '#/components/responses/CallError', description: The deadline or the function's timeout passed.}
        '507': {$ref: '#/components/responses/CallError', description: Not enough disk space to store the call.}
        default: {$ref: '#/components/responses/CallError'}

  /v1/functions/{name}/map:
    post:
      operationId: mapFunction
      tags: [Calls]
      summary: Queue a group with one asynchronous call for each line
      description: >-
        Responds when all calls are on disk. After an error, some may be queued, but not the final call.
        A retry in the same zone, with the same idempotency key and body, queues only those that are missing.
      parameters:
        - {name: name, in: path, required: true, description: '`NAME`, or `NAME:QUALIFIER`.', schema: {type: string}}
        - {name: then, in: query, description: Function to call once after all of them., schema: {type: string}}
        - {name: Idempotency-Key, in: header, schema: {type: string}}
      requestBody:
        description: Up to 10,000 lines and 6 MiB. Each line that is not empty is a JSON value.
        required: true
        content: {application/jsonl: {schema: {type: string}}}
      responses:
        '202':
          description: The group.
          headers:
            Location: {description: Path of the group., schema: {type: string}}
          content: {application/json: {schema: {$ref: '#/components/schemas/GroupStatus'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such function.}
        '409': {$ref: '#/components/responses/Error', description: The key is that of an old or canceled batch.}
        default: {$ref: '#/components/responses/Error'}

  /v1/groups/{id}:
    parameters:
      - {name: id, in: path, required: true, description: ID of a batch or of a root call., schema: {type: string}}
      - {name: zone, in: query, description: 'Its zone. Without it, all zones are asked.', schema: {type: string}}
    get:
      operationId: getGroup
      tags: [Calls]
      summary: Get the progress of a group
      responses:
        '200':
          description: The group.
          content: {application/json: {schema: {$ref: '#/components/schemas/GroupStatus'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such group.}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: cancelGroup
      tags: [Calls]
      summary: Cancel all calls of a group
      description: None of them starts after the response. Their removal continues until `pending` is 0.
      responses:
        '200':
          description: The group, before the removal. One that has succeeded is not canceled.
          content: {application/json: {schema: {$ref: '#/components/schemas/GroupStatus'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such group.}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/s3-events:
    post:
      operationId: queueS3Events
      tags: [Calls]
      summary: Queue a call for each record of a bucket notification
      description: >-
        The webhook for S3 stores such as MinIO. Each call gets one record, in the form of AWS. A record
        whose call is pending or still has a result is a duplicate, so the store may retry after any error.
      parameters:
        - name: name
          in: path
          required: true
          description: '`NAME` for the newest version, `NAME:VERSION` or `NAME:ALIAS`.'
          schema: {type: string}
        - name: prefix
          in: query
          description: Only keys that begin with one of these.
          schema: {type: array, items: {type: string}}
        - name: suffix
          in: query
          description: Only keys that end with one of these.
          schema: {type: array, items: {type: string}}
        - name: event
          in: query
          description: Only events whose name begins with one of these, like `ObjectCreated`.
          schema: {type: array, items: {type: string}}
        - $ref: '#/components/parameters/Deadline'
        - $ref: '#/components/parameters/Priority'
        - $ref: '#/components/parameters/Traceparent'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Records: {type: array, items: {type: object, additionalProperties: true}, maxItems: 1000}
      responses:
        '200':
          description: The calls of all records that pass the filters are stored on disk.
          content: {application/json: {schema: {$ref: '#/components/schemas/S3EventOutcomes'}}}
        '400': {$ref: '#/components/responses/Error', description: 'Another format, or an invalid filter.'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: 'No such function, version or alias.'}
        '413': {$ref: '#/components/responses/Error', description: 'Above 1 MiB, 1000 records, or 32 KiB in a record.'}
        default: {$ref: '#/components/responses/Error'}

  /v1/invocations/{id}:
    parameters:
      - $ref: '#/components/parameters/ID'
    get:
      operationId: getInvocation
      tags: [Calls]
      summary: Get the result of an asynchronous call
      description: >-
        With `Accept: application/octet-stream`, a completed call returns its raw result or its
        error status. A pending call always returns JSON.
      responses:
        '200':
          description: The state, or the raw result.
          headers:
            Server-Timing: {$ref: '#/components/headers/Server-Timing'}
            X-Zone: {$ref: '#/components/headers/X-Zone'}
            X-Decision: {$ref: '#/components/headers/X-Decision'}
            X-Node: {$ref: '#/components/headers/X-Node'}
            X-Start-Type: {$ref: '#/components/headers/X-Start-Type'}
            X-Estimate: {$ref: '#/components/headers/X-Estimate'}
            X-Model-Version: {$ref: '#/components/headers/X-Model-Version'}
            X-Function-Version: {$ref: '#/components/headers/X-Function-Version'}
            X-Fetched-Bytes: {$ref: '#/components/headers/X-Fetched-Bytes'}
            X-S3-Cache: {$ref: '#/components/headers/X-S3-Cache'}
          content: {application/json: {schema: {$ref: '#/components/schemas/Invocation'}}, application/octet-stream: {}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404':
          $ref: '#/components/responses/Error'
          description: No such asynchronous call, or its result has expired.
        default: {$ref: '#/components/responses/CallError'}
    delete:
      operationId: cancelInvocation
      tags: [Calls]
      summary: Cancel a call
      responses:
        '200':
          description: The asynchronous call had already completed.
          content: {application/json: {schema: {$ref: '#/components/schemas/Invocation'}}}
        '202':
          description: The call is being canceled.
          content: {application/json: {schema: {$ref: '#/components/schemas/Invocation'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such call.}
        default: {$ref: '#/components/responses/Error'}

  /v1/invocations/{id}/explain:
    get:
      operationId: explainInvocation
      tags: [Calls]
      summary: Explain the scheduling of a call
      parameters:
        - $ref: '#/components/parameters/ID'
        - $ref: '#/components/parameters/Zone'
      responses:
        '200':
          description: The decision.
          content: {application/json: {schema: {$ref: '#/components/schemas/Explanation'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: The zone has no decision about this call.}
        default: {$ref: '#/components/responses/Error'}

  /v1/decisions:
    get:
      operationId: listDecisions
      tags: [Calls]
      summary: List the latest decisions
      parameters:
        - name: since
          in: query
          description: '`next` of the previous response. 0 starts with the latest.'
          schema: {type: integer, format: int64, minimum: 0, default: 0}
        - $ref: '#/components/parameters/Zone'
      responses:
        '200':
          description: A page.
          content: {application/json: {schema: {$ref: '#/components/schemas/DecisionPage'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /v1/timeline:
    get:
      operationId: getTimeline
      tags: [Calls]
      summary: List waiting, running and completed calls
      parameters:
        - name: since
          in: query
          description: '`next` of the previous response. 0 starts with the latest.'
          schema: {type: integer, format: int64, minimum: 0, default: 0}
        - $ref: '#/components/parameters/Zone'
      responses:
        '200':
          description: Up to 500 calls.
          content: {application/json: {schema: {$ref: '#/components/schemas/Timeline'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /function/{name}/{path}:
    description: >-
      Accepts any method. A function's host name serves the same at `/{path}`. Public functions need
      no token if `name` includes the tenant.
    parameters:
      - $ref: '#/components/parameters/Target'
      - name: path
        in: path
        required: true
        description: Passed to the function with the query. May be empty or contain slashes.
        schema: {type: string}
      - $ref: '#/components/parameters/Input'
      - $ref: '#/components/parameters/Deadline'
      - $ref: '#/components/parameters/Priority'
      - $ref: '#/components/parameters/AffinityKey'
      - $ref: '#/components/parameters/IdempotencyKey'
      - $ref: '#/components/parameters/Traceparent'
      - $ref: '#/components/parameters/EventID'
      - $ref: '#/components/parameters/EventSource'
      - $ref: '#/components/parameters/CallID'
    get:
      operationId: getFunctionURL
      tags: [Function URLs]
      summary: Send GET to a function
      security: [{token: []}, {}]
      responses:
        2XX: {$ref: '#/components/responses/FunctionResponse'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/FunctionResponse'}
    head:
      operationId: headFunctionURL
      tags: [Function URLs]
      summary: Send HEAD to a function
      security: [{token: []}, {}]
      responses:
        2XX: {$ref: '#/components/responses/FunctionResponse'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/FunctionResponse'}
    post:
      operationId: postFunctionURL
      tags: [Function URLs]
      summary: Send POST to a function
      security: [{token: []}, {}]
      requestBody: {content: {'*/*': {}}}
      responses:
        2XX: {$ref: '#/components/responses/FunctionResponse'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/FunctionResponse'}
    put:
      operationId: putFunctionURL
      tags: [Function URLs]
      summary: Send PUT to a function
      security: [{token: []}, {}]
      requestBody: {content: {'*/*': {}}}
      responses:
        2XX: {$ref: '#/components/responses/FunctionResponse'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/FunctionResponse'}
    patch:
      operationId: patchFunctionURL
      tags: [Function URLs]
      summary: Send PATCH to a function
      security: [{token: []}, {}]
      requestBody: {content: {'*/*': {}}}
      responses:
        2XX: {$ref: '#/components/responses/FunctionResponse'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/FunctionResponse'}
    delete:
      operationId: deleteFunctionURL
      tags: [Function URLs]
      summary: Send DELETE to a function
      security: [{token: []}, {}]
      responses:
        2XX: {$ref: '#/components/responses/FunctionResponse'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/FunctionResponse'}
    options:
      operationId: optionsFunctionURL
      tags: [Function URLs]
      summary: Send OPTIONS to a function, or a CORS preflight
      security: [{token: []}, {}]
      responses:
        2XX: {$ref: '#/components/responses/FunctionResponse'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/FunctionResponse'}

  /async-function/{name}:
    post:
      operationId: queueRequest
      tags: [Function URLs]
      summary: Queue a request to a function
      description: Like `/function/`, but asynchronous. A path may follow the name.
      security: [{token: []}, {}]
      parameters:
        - $ref: '#/components/parameters/Target'
        - $ref: '#/components/parameters/Input'
        - $ref: '#/components/parameters/Deadline'
        - $ref: '#/components/parameters/Priority'
        - $ref: '#/components/parameters/AffinityKey'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/Traceparent'
        - $ref: '#/components/parameters/EventID'
        - $ref: '#/components/parameters/EventSource'
        - $ref: '#/components/parameters/CallID'
      requestBody: {content: {'*/*': {}}}
      responses:
        '202': {$ref: '#/components/responses/Accepted'}
        '400':
          description: The request is invalid, or has `X-Callback-Url`.
          headers:
            X-Call-Id: {$ref: '#/components/headers/X-Call-Id'}
            X-Start-Time: {$ref: '#/components/headers/X-Start-Time'}
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}

  /run/{name}:
    post:
      operationId: runFunction
      tags: [Function URLs]
      summary: Call a function with an OpenLambda client
      description: The same as `/function/`, with any method and path.
      security: [{token: []}, {}]
      parameters:
        - $ref: '#/components/parameters/Target'
      requestBody: {content: {'*/*': {}}}
      responses:
        2XX: {$ref: '#/components/responses/FunctionResponse'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/FunctionResponse'}

  /v1/models:
    get:
      operationId: listModels
      tags: [Models]
      summary: List the models that servers in service have
      description: Includes the zones that this zone can forward to. Empty for tenants that may not call models.
      responses:
        '200':
          description: The models, by name.
          content: {application/json: {schema: {$ref: '#/components/schemas/OpenAIModels'}}}
        '401': {$ref: '#/components/responses/OpenAIError', description: The token is missing or unknown.}
        default: {$ref: '#/components/responses/OpenAIError'}

  /v1/models/{model}:
    get:
      operationId: retrieveModel
      tags: [Models]
      summary: Get a model
      parameters:
        - {name: model, in: path, required: true, description: May contain slashes., schema: {type: string}}
      responses:
        '200':
          description: The model.
          content: {application/json: {schema: {$ref: '#/components/schemas/OpenAIModel'}}}
        '401': {$ref: '#/components/responses/OpenAIError', description: The token is missing or unknown.}
        '404': {$ref: '#/components/responses/OpenAIError', description: The list does not have it.}
        default: {$ref: '#/components/responses/OpenAIError'}

  /v1/chat/completions:
    post:
      operationId: createChatCompletion
      tags: [Models]
      summary: Continue a chat
      parameters:
        - $ref: '#/components/parameters/Deadline'
        - $ref: '#/components/parameters/Priority'
        - $ref: '#/components/parameters/AffinityKey'
        - $ref: '#/components/parameters/Traceparent'
      requestBody: {$ref: '#/components/requestBodies/ModelRequest'}
      responses:
        '200': {$ref: '#/components/responses/ModelResponse'}
        '401': {$ref: '#/components/responses/OpenAIError', description: The token is missing or unknown.}
        '404': {$ref: '#/components/responses/OpenAIError', description: 'No such model, or none for this tenant.'}
        '413': {$ref: '#/components/responses/OpenAIError', description: The body exceeds 32 MiB.}
        '429': {$ref: '#/components/responses/OpenAIError', description: Throttled.}
        '503': {$ref: '#/components/responses/OpenAIError', description: No server in service has the model.}
        default: {$ref: '#/components/responses/OpenAIError'}

  /v1/completions:
    post:
      operationId: createCompletion
      tags: [Models]
      summary: Complete a prompt
      parameters:
        - $ref: '#/components/parameters/Deadline'
        - $ref: '#/components/parameters/Priority'
        - $ref: '#/components/parameters/AffinityKey'
        - $ref: '#/components/parameters/Traceparent'
      requestBody: {$ref: '#/components/requestBodies/ModelRequest'}
      responses:
        '200': {$ref: '#/components/responses/ModelResponse'}
        '401': {$ref: '#/components/responses/OpenAIError', description: The token is missing or unknown.}
        '404': {$ref: '#/components/responses/OpenAIError', description: 'No such model, or none for this tenant.'}
        '413': {$ref: '#/components/responses/OpenAIError', description: The body exceeds 32 MiB.}
        '429': {$ref: '#/components/responses/OpenAIError', description: Throttled.}
        '503': {$ref: '#/components/responses/OpenAIError', description: No server in service has the model.}
        default: {$ref: '#/components/responses/OpenAIError'}

  /v1/embeddings:
    post:
      operationId: createEmbedding
      tags: [Models]
      summary: Compute embeddings
      parameters:
        - $ref: '#/components/parameters/Deadline'
        - $ref: '#/components/parameters/Priority'
        - $ref: '#/components/parameters/AffinityKey'
        - $ref: '#/components/parameters/Traceparent'
      requestBody: {$ref: '#/components/requestBodies/ModelRequest'}
      responses:
        '200': {$ref: '#/components/responses/ModelResponse'}
        '401': {$ref: '#/components/responses/OpenAIError', description: The token is missing or unknown.}
        '404': {$ref: '#/components/responses/OpenAIError', description: 'No such model, or none for this tenant.'}
        '413': {$ref: '#/components/responses/OpenAIError', description: The body exceeds 32 MiB.}
        '429': {$ref: '#/components/responses/OpenAIError', description: Throttled.}
        '503': {$ref: '#/components/responses/OpenAIError', description: No server in service has the model.}
        default: {$ref: '#/components/responses/OpenAIError'}

  /v1/rerank:
    post:
      operationId: rerank
      tags: [Models]
      summary: Rank documents for a query
      parameters:
        - $ref: '#/components/parameters/Deadline'
        - $ref: '#/components/parameters/Priority'
        - $ref: '#/components/parameters/AffinityKey'
        - $ref: '#/components/parameters/Traceparent'
      requestBody: {$ref: '#/components/requestBodies/ModelRequest'}
      responses:
        '200': {$ref: '#/components/responses/ModelResponse'}
        '401': {$ref: '#/components/responses/OpenAIError', description: The token is missing or unknown.}
        '404': {$ref: '#/components/responses/OpenAIError', description: 'No such model, or none for this tenant.'}
        '413': {$ref: '#/components/responses/OpenAIError', description: The body exceeds 32 MiB.}
        '429': {$ref: '#/components/responses/OpenAIError', description: Throttled.}
        '503': {$ref: '#/components/responses/OpenAIError', description: No server in service has the model.}
        default: {$ref: '#/components/responses/OpenAIError'}

  /v1/responses:
    post:
      operationId: createResponse
      tags: [Models]
      summary: Create a response, without storing it
      description: The fields `previous_response_id`, `conversation` and `background` get 400.
      parameters:
        - $ref: '#/components/parameters/Deadline'
        - $ref: '#/components/parameters/Priority'
        - $ref: '#/components/parameters/AffinityKey'
        - $ref: '#/components/parameters/Traceparent'
      requestBody: {$ref: '#/components/requestBodies/ModelRequest'}
      responses:
        '200': {$ref: '#/components/responses/ModelResponse'}
        '401': {$ref: '#/components/responses/OpenAIError', description: The token is missing or unknown.}
        '404': {$ref: '#/components/responses/OpenAIError', description: 'No such model, or none for this tenant.'}
        '413': {$ref: '#/components/responses/OpenAIError', description: The body exceeds 32 MiB.}
        '429': {$ref: '#/components/responses/OpenAIError', description: Throttled.}
        '503': {$ref: '#/components/responses/OpenAIError', description: No server in service has the model.}
        default: {$ref: '#/components/responses/OpenAIError'}

  /v1/messages:
    post:
      operationId: createMessage
      tags: [Models]
      summary: Create a message in Anthropic's API
      parameters:
        - $ref: '#/components/parameters/Deadline'
        - $ref: '#/components/parameters/Priority'
        - $ref: '#/components/parameters/AffinityKey'
        - $ref: '#/components/parameters/Traceparent'
      requestBody: {$ref: '#/components/requestBodies/ModelRequest'}
      responses:
        '200': {$ref: '#/components/responses/ModelResponse'}
        '401': {$ref: '#/components/responses/AnthropicError', description: The token is missing or unknown.}
        '404': {$ref: '#/components/responses/AnthropicError', description: 'No such model, or none for this tenant.'}
        '413': {$ref: '#/components/responses/AnthropicError', description: The body exceeds 32 MiB.}
        '429': {$ref: '#/components/responses/AnthropicError', description: Throttled.}
        '503': {$ref: '#/components/responses/AnthropicError', description: No server in service has the model.}
        default: {$ref: '#/components/responses/AnthropicError'}

  /v1/messages/count_tokens:
    post:
      operationId: countMessageTokens
      tags: [Models]
      summary: Count the tokens of a request to `/v1/messages`
      parameters:
        - $ref: '#/components/parameters/Deadline'
        - $ref: '#/components/parameters/Priority'
        - $ref: '#/components/parameters/AffinityKey'
        - $ref: '#/components/parameters/Traceparent'
      requestBody: {$ref: '#/components/requestBodies/ModelRequest'}
      responses:
        '200': {$ref: '#/components/responses/ModelResponse'}
        '401': {$ref: '#/components/responses/AnthropicError', description: The token is missing or unknown.}
        '404': {$ref: '#/components/responses/AnthropicError', description: 'No such model, or none for this tenant.'}
        '413': {$ref: '#/components/responses/AnthropicError', description: The body exceeds 32 MiB.}
        '429': {$ref: '#/components/responses/AnthropicError', description: Throttled.}
        '503': {$ref: '#/components/responses/AnthropicError', description: No server in service has the model.}
        default: {$ref: '#/components/responses/AnthropicError'}

  /v1/objects:
    get:
      operationId: listObjects
      tags: [Objects]
      summary: List objects
      parameters:
        - {name: prefix, in: query, description: Only keys with this prefix., schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}}
        - name: after
          in: query
          description: Continue after this key. Empty for the first page.
          schema: {type: string}
      responses:
        '200':
          description: An ObjectPage if `after` is present, otherwise an array.
          headers:
            X-Next: {$ref: '#/components/headers/X-Next'}
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: '#/components/schemas/ObjectPage'
                  - {type: array, items: {$ref: '#/components/schemas/Object'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /v1/objects/{key}:
    parameters:
      - name: key
        in: path
        required: true
        description: >-
          Letters, digits and `. _ / = -`. Starts with a letter or digit, ends with one or with `=`, and
          contains no `..`, `//` or `/./`.
        schema: {type: string, minLength: 1, maxLength: 256}
    put:
      operationId: putObject
      tags: [Objects]
      summary: Upload an object
      requestBody: {required: true, content: {application/octet-stream: {}}}
      responses:
        '200':
          description: The key already has this content.
          content: {application/json: {schema: {$ref: '#/components/schemas/Object'}}}
        '201': {description: Created., content: {application/json: {schema: {$ref: '#/components/schemas/Object'}}}}
        '400':
          $ref: '#/components/responses/Error'
          description: The key is invalid, or is new and has the reserved prefix `rubato-handoff/`.
        '401': {$ref: '#/components/responses/Unauthorized'}
        '409': {$ref: '#/components/responses/Error', description: The key has different content. Delete it first.}
        '413': {$ref: '#/components/responses/Error', description: Larger than `max_object_bytes` (1 GiB).}
        '507': {$ref: '#/components/responses/Error', description: Not enough disk space.}
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: getObject
      tags: [Objects]
      summary: Download an object
      parameters:
        - $ref: '#/components/parameters/IfNoneMatch'
      responses:
        '200':
          description: The content.
          headers:
            ETag: {$ref: '#/components/headers/ETag'}
          content: {application/octet-stream: {}}
        '304': {description: Not modified., headers: {ETag: {$ref: '#/components/headers/ETag'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such object.}
        default: {$ref: '#/components/responses/Error'}
    head:
      operationId: headObject
      tags: [Objects]
      summary: Check for an object
      parameters:
        - $ref: '#/components/parameters/IfNoneMatch'
      responses:
        '200': {description: It exists., headers: {ETag: {$ref: '#/components/headers/ETag'}}}
        '304': {description: Not modified., headers: {ETag: {$ref: '#/components/headers/ETag'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {description: No such object.}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteObject
      tags: [Objects]
      summary: Delete an object
      parameters:
        - {name: If-Match, in: header, description: The `ETag` that it must have., schema: {type: string}}
      responses:
        '204': {description: 'Deleted, or it did not exist.'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '412': {$ref: '#/components/responses/Error', description: It has another `ETag`.}
        default: {$ref: '#/components/responses/Error'}

  /v1/identity:
    get:
      operationId: getIdentity
      tags: [Functions]
      summary: Get the tenant and the permissions of the token
      responses:
        '200':
          description: The caller's identity.
          content:
            application/json:
              schema:
                type: object
                required: [tenant, operator, call_only]
                properties:
                  tenant: {type: string}
                  operator: {type: boolean}
                  call_only: {type: boolean}
                  read_only: {type: boolean, description: The role is `read`.}
                  monitor: {type: boolean, description: The role is `monitor`.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /v1/platforms:
    get:
      operationId: listPlatforms
      tags: [Functions]
      summary: List the architectures and interpreter versions of nodes
      description: Build native code for these. The parameters select nodes, as a function's settings do.
      parameters:
        - {name: zone, in: query, description: 'Repeatable; default: all.', schema: {type: string}}
        - {name: tag, in: query, description: Repeatable; nodes must have all., schema: {type: string}}
        - {name: accelerator, in: query, description: A class or family., schema: {type: string}}
      responses:
        '200':
          description: The distinct platforms, also of lost and drained nodes.
          content: {application/json: {schema: {$ref: '#/components/schemas/Platforms'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /v1/artifacts/{digest}:
    parameters:
      - name: digest
        in: path
        required: true
        description: The content's SHA-256.
        schema: {type: string, pattern: '^[0-9a-f]{64}$'}
    put:
      operationId: putArtifact
      tags: [Functions]
      summary: Upload code or a layer
      description: Only image layers can be deployed if they exceed 256 MiB.
      requestBody: {required: true, content: {application/octet-stream: {}}}
      responses:
        '200':
          description: Already stored.
          content: {application/json: {schema: {$ref: '#/components/schemas/Artifact'}}}
        '201': {description: Created., content: {application/json: {schema: {$ref: '#/components/schemas/Artifact'}}}}
        '400': {$ref: '#/components/responses/Error', description: The digest does not match the content.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '413': {$ref: '#/components/responses/Error', description: Larger than 2 GiB.}
        '507': {$ref: '#/components/responses/Error', description: Not enough disk space.}
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: getArtifact
      tags: [Functions]
      summary: Get an artifact's size
      parameters:
        - $ref: '#/components/parameters/IfNoneMatch'
      responses:
        '200':
          description: It exists.
          headers:
            ETag: {$ref: '#/components/headers/ETag'}
          content: {application/json: {schema: {$ref: '#/components/schemas/Artifact'}}}
        '304': {description: Not modified., headers: {ETag: {$ref: '#/components/headers/ETag'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such artifact.}
        default: {$ref: '#/components/responses/Error'}
    head:
      operationId: headArtifact
      tags: [Functions]
      summary: Check for an artifact
      parameters:
        - $ref: '#/components/parameters/IfNoneMatch'
      responses:
        '200': {description: It exists., headers: {ETag: {$ref: '#/components/headers/ETag'}}}
        '304': {description: Not modified., headers: {ETag: {$ref: '#/components/headers/ETag'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {description: No such artifact.}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions:
    get:
      operationId: listFunctions
      tags: [Functions]
      summary: List functions
      parameters:
        - name: all
          in: query
          description: 'Operators only: list all tenants'' functions, without `env`.'
          schema: {type: string, enum: ['1']}
        - name: limit
          in: query
          description: The size of a page. A shorter page is the last one. The default, 0, lists all functions.
          schema: {type: integer, minimum: 0}
        - name: after
          in: query
          description: The name of the previous page's last function; with `all`, as TENANT/NAME.
          schema: {type: string}
        - name: search
          in: query
          description: >-
            Only functions whose TENANT/NAME or model contains this text, in any case. The prefix
            `default/` counts only if the text has a slash.
          schema: {type: string}
        - name: app
          in: query
          description: Only the functions of this application, as TENANT/APPLICATION.
          schema: {type: string}
        - name: function
          in: query
          description: Only these functions, each as TENANT/NAME, or as NAME for any tenant of the list.
          schema: {type: array, items: {type: string}}
        - name: sort
          in: query
          description: List the latest deployments first. Only the default order, by TENANT/NAME, has further pages.
          schema: {type: string, enum: [modified]}
      responses:
        '200':
          description: The newest version of each function.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Function'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}:
    parameters:
      - $ref: '#/components/parameters/Name'
    put:
      operationId: deployFunction
      tags: [Functions]
      summary: Deploy a new version
      parameters:
        - name: keep
          in: query
          description: >-
            Keep settings that the body omits. `env` is merged, and `null` clears it. `"sites": []` and
            `"affinity_from": ""` remove those settings.
          schema: {type: boolean, default: false}
        - name: check
          in: query
          description: >-
            Run the start check first, for up to 5 minutes. Closing the connection cancels the deployment.
            Without it, as in the AWS Lambda API, the version is deployed immediately and starts cold.
          schema: {type: boolean, default: false}
        - name: fast
          in: query
          description: With `check`, a web server passes as soon as it accepts a connection. For development.
          schema: {type: boolean, default: false}
        - name: anywhere
          in: query
          description: With `check`, fail only if the version starts in no zone. For rollbacks.
          schema: {type: boolean, default: false}
        - name: decided
          in: query
          description: >-
            Whether the owner has chosen a value for the control `anywhere`. With `false`, a new function without
            `sites` is rejected if the tenant has an edge site. Without the parameter, it gets a warning.
          schema: {type: boolean}
        - name: discard
          in: query
          description: With `check`, its sandboxes close once they have started, so the first call starts cold.
          schema: {type: boolean, default: false}
        - name: max_running
          in: query
          description: Set the concurrency limit in the same change. Without it, the function keeps its limit.
          schema: {type: integer, minimum: 0, maximum: 1000000}
        - $ref: '#/components/parameters/ChangeKey'
        - $ref: '#/components/parameters/IfVersion'
        - $ref: '#/components/parameters/IfNew'
        - $ref: '#/components/parameters/SettingsVersion'
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Deployment'}}}}
      responses:
        '200': {description: Deployed., content: {application/json: {schema: {$ref: '#/components/schemas/Deployed'}}}}
        '400':
          $ref: '#/components/responses/Error'
          description: >-
            Invalid settings; or no node in its zones can run the function; or a zip or the layers exceed
            their limits; or the WASM module cannot run with `memory_mb`.
        '401': {$ref: '#/components/responses/Unauthorized'}
        '409': {$ref: '#/components/responses/Error', description: A rollout of the function is in progress.}
        '412': {$ref: '#/components/responses/Error', description: The function has another version.}
        '429': {$ref: '#/components/responses/Error', description: A limit on versions or names is reached.}
        '502':
          description: The start check failed.
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Error'
                  - type: object
                    required: [detail]
                    properties:
                      detail: {$ref: '#/components/schemas/StartFailure'}
        '504': {$ref: '#/components/responses/Error', description: The version did not start within 5 minutes.}
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: getFunction
      tags: [Functions]
      summary: Get a function
      responses:
        '200':
          description: Its newest version.
          headers: {ETag: {description: The number of that version., schema: {type: string}}}
          content: {application/json: {schema: {$ref: '#/components/schemas/Function'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteFunction
      tags: [Functions]
      summary: Delete a function with all versions
      parameters:
        - $ref: '#/components/parameters/IfVersion'
        - $ref: '#/components/parameters/ChangeKey'
      responses:
        '204': {description: Deleted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        '409': {$ref: '#/components/responses/Error', description: It is a model that a server in service has.}
        '412': {$ref: '#/components/responses/Error', description: The function has another version.}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/versions:
    parameters:
      - $ref: '#/components/parameters/Name'
    get:
      operationId: listVersions
      tags: [Functions]
      summary: List versions
      responses:
        '200':
          description: The last 3 versions and all published ones, oldest first.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Function'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: publishVersion
      tags: [Functions]
      summary: Publish a version
      description: A published version is retained, and calls can name it.
      parameters:
        - $ref: '#/components/parameters/ChangeKey'
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                version: {type: integer, format: int64, description: 'Default: the newest.'}
      responses:
        '200':
          description: Published.
          content:
            application/json:
              schema:
                type: object
                required: [name, version]
                properties:
                  name: {type: string}
                  version: {type: integer, format: int64}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such function or version.}
        '429': {$ref: '#/components/responses/Error', description: Too many published versions.}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/versions/{version}:
    delete:
      operationId: unpublishVersion
      tags: [Functions]
      summary: Unpublish a version
      parameters:
        - $ref: '#/components/parameters/Name'
        - {name: version, in: path, required: true, schema: {type: integer, format: int64}}
        - $ref: '#/components/parameters/ChangeKey'
      responses:
        '204': {description: Unpublished.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such function or version.}
        '409': {$ref: '#/components/responses/Error', description: An alias uses the version.}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/aliases:
    get:
      operationId: listAliases
      tags: [Functions]
      summary: List aliases
      parameters:
        - $ref: '#/components/parameters/Name'
      responses:
        '200':
          description: The aliases.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Alias'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/aliases/{alias}:
    parameters:
      - $ref: '#/components/parameters/Name'
      - name: alias
        in: path
        required: true
        description: Like a function name, but not only digits.
        schema: {type: string}
      - $ref: '#/components/parameters/ChangeKey'
    put:
      operationId: putAlias
      tags: [Functions]
      summary: Set an alias
      description: Also publishes the versions that it names.
      parameters:
        - $ref: '#/components/parameters/IfVersion'
        - $ref: '#/components/parameters/IfNew'
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Alias'}}}}
      responses:
        '200': {description: The alias., content: {application/json: {schema: {$ref: '#/components/schemas/Alias'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such function or version.}
        '412': {$ref: '#/components/responses/Error', description: The alias names another version.}
        '429': {$ref: '#/components/responses/Error', description: Too many aliases.}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteAlias
      tags: [Functions]
      summary: Delete an alias
      parameters:
        - $ref: '#/components/parameters/IfVersion'
      responses:
        '204': {description: Deleted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such function or alias.}
        '412': {$ref: '#/components/responses/Error', description: The alias names another version.}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/max-running:
    parameters:
      - $ref: '#/components/parameters/Name'
    get:
      operationId: getMaxRunning
      tags: [Functions]
      summary: Get the concurrency limit and its state in each zone
      responses:
        '200':
          description: The limit.
          content: {application/json: {schema: {$ref: '#/components/schemas/ConcurrencyLimit'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: putMaxRunning
      tags: [Functions]
      summary: Limit the running calls in each zone
      description: The limit holds for all versions, and takes effect without a deployment. With 0, no call runs.
      parameters:
        - $ref: '#/components/parameters/ChangeKey'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [max_running]
              properties:
                max_running: {type: integer, minimum: 0, maximum: 1000000}
      responses:
        '200':
          description: The limit.
          content: {application/json: {schema: {$ref: '#/components/schemas/ConcurrencyLimit'}}}
        '400': {$ref: '#/components/responses/Error', description: 'An invalid limit, or a coordinator is too old.'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteMaxRunning
      tags: [Functions]
      summary: Remove the concurrency limit
      parameters:
        - $ref: '#/components/parameters/ChangeKey'
      responses:
        '204': {description: The function has no limit.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/private:
    parameters:
      - $ref: '#/components/parameters/Name'
      - $ref: '#/components/parameters/ChangeKey'
    put:
      operationId: putPrivate
      tags: [Functions]
      summary: Require a token for all versions
      description: Overrides `http.public` of every version, also of later ones.
      responses:
        '200':
          description: The change is stored.
          content: {application/json: {schema: {$ref: '#/components/schemas/Rollout'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deletePrivate
      tags: [Functions]
      summary: Open the public versions again
      description: The setting of each version applies.
      responses:
        '200':
          description: The change is stored.
          content: {application/json: {schema: {$ref: '#/components/schemas/Rollout'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/eager-forwarding:
    parameters:
      - $ref: '#/components/parameters/Name'
      - $ref: '#/components/parameters/ChangeKey'
    put:
      operationId: putEagerForwarding
      tags: [Functions]
      summary: Let edge zones forward calls for speed from the second call on
      description: New functions have this setting. Stored ones can lack it.
      responses:
        '204': {description: The change is stored.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteEagerForwarding
      tags: [Functions]
      summary: Let edge zones forward calls for speed only if they are frequent
      description: To keep all calls in their zone, deploy the function with `sites`.
      responses:
        '204': {description: The change is stored.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/anywhere:
    parameters:
      - $ref: '#/components/parameters/Name'
      - $ref: '#/components/parameters/ChangeKey'
    put:
      operationId: putAnywhere
      tags: [Functions]
      summary: Let a site's calls run at the hub instead of waiting for a cold start
      description: New functions lack this setting. A call in flight can fail when the link does.
      responses:
        '204': {description: The change is stored.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteAnywhere
      tags: [Functions]
      summary: Let a site's calls wait for their cold starts
      responses:
        '204': {description: The change is stored.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}

  /v1/edge-zones:
    get:
      operationId: listEdgeZones
      tags: [Functions]
      summary: List the zones at edge sites that may run the tenant's functions
      responses:
        '200':
          description: Their names, without revoked and forgotten zones.
          content: {application/json: {schema: {type: array, items: {type: string}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/finish-abandoned:
    parameters:
      - $ref: '#/components/parameters/Name'
      - $ref: '#/components/parameters/ChangeKey'
    put:
      operationId: putFinishAbandoned
      tags: [Functions]
      summary: Let a handler's call continue after its caller gives up
      description: New functions have this setting. Stored ones can lack it.
      responses:
        '204': {description: The change is stored.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteFinishAbandoned
      tags: [Functions]
      summary: Stop a handler's call when its caller gives up
      responses:
        '204': {description: The change is stored.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/forward-first-calls:
    parameters:
      - $ref: '#/components/parameters/Name'
      - $ref: '#/components/parameters/ChangeKey'
    put:
      operationId: putForwardFirstCalls
      tags: [Functions]
      summary: Let a site's first call go to a faster zone where it has worked
      description: New functions have this setting. Stored ones can lack it.
      responses:
        '204': {description: The change is stored.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteForwardFirstCalls
      tags: [Functions]
      summary: Keep the first call of each version and route at its site
      responses:
        '204': {description: The change is stored.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}

  /v1/applications/{name}/remote-records:
    get:
      operationId: listRemoteRecords
      tags: [Functions]
      summary: List the records of `rubato apply` at other places
      description: >-
        `rubato rollback --app` uses the newest record of the hub, all regions and all sites. Those of the
        gateway's own place are among its objects, under `rubato-apply/`.
      parameters:
        - {name: name, in: path, required: true, description: The application., schema: {type: string}}
      responses:
        '200':
          description: The records of the places that have replied.
          content: {application/json: {schema: {$ref: '#/components/schemas/RemoteRecords'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/restart:
    parameters:
      - $ref: '#/components/parameters/Name'
      - $ref: '#/components/parameters/ChangeKey'
    post:
      operationId: restartFunction
      tags: [Functions]
      summary: Replace the sandboxes in all zones
      description: Running calls complete, and later ones start new sandboxes.
      responses:
        '200':
          description: The change is stored.
          content: {application/json: {schema: {$ref: '#/components/schemas/Rollout'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/async:
    parameters:
      - $ref: '#/components/parameters/Name'
      - $ref: '#/components/parameters/ChangeKey'
    put:
      operationId: putAsyncPolicy
      tags: [Functions]
      summary: Set retries and destinations
      description: Replaces the policy for asynchronous calls of all versions.
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/AsyncPolicy'}}}}
      responses:
        '200':
          description: The policy.
          content: {application/json: {schema: {$ref: '#/components/schemas/AsyncPolicySet'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such function.}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteAsyncPolicy
      tags: [Functions]
      summary: Remove retries and destinations
      responses:
        '204': {description: Removed.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such function.}
        default: {$ref: '#/components/responses/Error'}

  /v1/queue:
    get:
      operationId: listQueue
      tags: [Calls]
      summary: List a zone's unfinished asynchronous calls
      parameters:
        - {name: function, in: query, description: Only those of this function., schema: {type: string}}
        - {name: group, in: query, description: Only those of this group., schema: {type: string}}
        - {name: after, in: query, description: The value of `next` in the previous page., schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
        - $ref: '#/components/parameters/Zone'
      responses:
        '200':
          description: A page, oldest first.
          content: {application/json: {schema: {$ref: '#/components/schemas/QueuePage'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: cancelQueue
      tags: [Calls]
      summary: Cancel all unfinished asynchronous calls of a function in a zone
      description: >-
        None of them starts after the response, and running ones are stopped. They leave no dead letters.
        Later calls are not affected. The removal continues in the background, until `canceling` in the list is 0.
      parameters:
        - {name: function, in: query, description: Required without `group`., schema: {type: string}}
        - {name: group, in: query, description: Cancel this group instead., schema: {type: string}}
        - $ref: '#/components/parameters/Zone'
      responses:
        '200':
          description: The first page of the function's calls.
          content: {application/json: {schema: {$ref: '#/components/schemas/QueuePage'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: 'No such function, and no calls of it.'}
        default: {$ref: '#/components/responses/Error'}

  /v1/dead-letters:
    get:
      operationId: listDeadLetters
      tags: [Calls]
      summary: List the site's dead letters
      parameters:
        - {name: function, in: query, description: Only those of this function., schema: {type: string}}
        - {name: group, in: query, description: Only those of this group., schema: {type: string}}
        - {name: after, in: query, description: Continue after this ID., schema: {type: string}}
        - {name: total, in: query, description: Also count all pages., schema: {type: boolean}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
      responses:
        '200':
          description: A page, in order of IDs.
          content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetterPage'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /v1/dead-letters/{id}:
    parameters:
      - {name: id, in: path, required: true, description: ID of the failed call., schema: {type: string}}
    get:
      operationId: getDeadLetter
      tags: [Calls]
      summary: Get a dead letter
      responses:
        '200':
          description: The dead letter.
          content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetter'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such dead letter.}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteDeadLetter
      tags: [Calls]
      summary: Delete a dead letter
      responses:
        '204': {description: Deleted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such dead letter.}
        default: {$ref: '#/components/responses/Error'}

  /v1/dead-letters/{id}/payload:
    get:
      operationId: getDeadLetterPayload
      tags: [Calls]
      summary: Get the payload of a dead letter
      parameters:
        - {name: id, in: path, required: true, description: ID of the failed call., schema: {type: string}}
      responses:
        '200': {description: The payload., content: {application/octet-stream: {}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such dead letter.}
        default: {$ref: '#/components/responses/Error'}

  /v1/dead-letters/{id}/resend:
    post:
      operationId: resendDeadLetter
      tags: [Calls]
      summary: Queue the call of a dead letter again
      description: Deletes the dead letter. Repeating the request within an hour returns the same call.
      parameters:
        - {name: incomplete, in: query, description: Run a final call despite failures., schema: {type: boolean}}
        - {name: id, in: path, required: true, description: ID of the failed call., schema: {type: string}}
      responses:
        '202':
          description: The new call.
          content: {application/json: {schema: {$ref: '#/components/schemas/Invocation'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such dead letter or function.}
        '409': {$ref: '#/components/responses/Error', description: Another zone has begun to resend it.}
        '413': {$ref: '#/components/responses/Error', description: A source's message that no call can take.}
        default: {$ref: '#/components/responses/Error'}

  /v1/zones/{zone}/dead-letters:
    get:
      operationId: listDeadLettersOfZone
      tags: [Calls]
      summary: List the dead letters at another place
      parameters:
        - {name: zone, in: path, required: true, description: A zone of the place., schema: {type: string}}
        - {name: function, in: query, description: Only those of this function., schema: {type: string}}
        - {name: group, in: query, description: Only those of this group., schema: {type: string}}
        - {name: after, in: query, description: Continue after this ID., schema: {type: string}}
        - {name: total, in: query, description: Also count all pages., schema: {type: boolean}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
      responses:
        '200':
          description: A page of at most 50, in order of IDs.
          content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetterPage'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /v1/zones/{zone}/dead-letters/{id}:
    parameters:
      - {name: zone, in: path, required: true, description: A zone of the place., schema: {type: string}}
      - {name: id, in: path, required: true, description: ID of the failed call., schema: {type: string}}
    get:
      operationId: getDeadLetterOfZone
      tags: [Calls]
      summary: Get a dead letter at another place
      responses:
        '200':
          description: The dead letter.
          content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetter'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such dead letter.}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteDeadLetterOfZone
      tags: [Calls]
      summary: Delete a dead letter at another place
      responses:
        '204': {description: Deleted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such dead letter.}
        default: {$ref: '#/components/responses/Error'}

  /v1/zones/{zone}/dead-letters/{id}/payload:
    get:
      operationId: getDeadLetterPayloadOfZone
      tags: [Calls]
      summary: Get the payload of a dead letter at another place
      parameters:
        - {name: zone, in: path, required: true, description: A zone of the place., schema: {type: string}}
        - {name: id, in: path, required: true, description: ID of the failed call., schema: {type: string}}
      responses:
        '200': {description: The payload., content: {application/octet-stream: {}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such dead letter.}
        default: {$ref: '#/components/responses/Error'}

  /v1/zones/{zone}/dead-letters/{id}/resend:
    post:
      operationId: resendDeadLetterOfZone
      tags: [Calls]
      summary: Queue the call of a dead letter again at another place
      description: Deletes the dead letter. Repeating the request within an hour returns the same call.
      parameters:
        - {name: incomplete, in: query, description: Run a final call despite failures., schema: {type: boolean}}
        - {name: zone, in: path, required: true, description: A zone of the place., schema: {type: string}}
        - {name: id, in: path, required: true, description: ID of the failed call., schema: {type: string}}
      responses:
        '202':
          description: The new call.
          content: {application/json: {schema: {$ref: '#/components/schemas/Invocation'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such dead letter or function.}
        '409': {$ref: '#/components/responses/Error', description: Another zone has begun to resend it.}
        '413': {$ref: '#/components/responses/Error', description: A source's message that no call can take.}
        default: {$ref: '#/components/responses/Error'}

  /v1/logs:
    get:
      operationId: searchLogs
      tags: [Functions]
      summary: Get the output of functions in all zones
      description: >-
        The newest entries of the tenant that match all parameters.
        Nodes have 1 s to reply, and zones 2 s. Each node and each other zone returns up to
        512 KiB.
      parameters:
        - name: function
          in: query
          description: Only these functions.
          schema: {type: array, maxItems: 256, items: {type: string}}
        - {name: app, in: query, description: Only this application. It excludes `function`., schema: {type: string}}
        - name: call
          in: query
          description: Only this call. A failed call of a web server has all that its sandbox printed meanwhile.
          schema: {type: string}
        - {name: zone, in: query, description: Only this zone., schema: {type: string}}
        - name: since_ms
          in: query
          description: Only entries that last changed at this Unix time or later.
          schema: {type: integer, format: int64, minimum: 0}
        - name: until_ms
          in: query
          description: Only entries that began at this Unix time or earlier.
          schema: {type: integer, format: int64, minimum: 0}
        - name: changed_ms
          in: query
          description: >-
            Only entries that changed within so many milliseconds. For polling: it needs no common
            clock.
          schema: {type: integer, format: int64, minimum: 0}
        - name: last
          in: query
          description: Number of entries.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 20}
      responses:
        '200':
          description: The output, and what it lacks.
          content: {application/json: {schema: {$ref: '#/components/schemas/LogPage'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: The application has no functions.}
        '429':
          $ref: '#/components/responses/Error'
          description: The tenant has 4 requests for logs in progress at this scheduler.
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/logs:
    get:
      operationId: getLogs
      tags: [Functions]
      summary: Get the output of recent calls
      description: >-
        Completed calls in all zones that reply; `/v1/logs` names the others. A node keeps the
        output of the last 64 calls of each function, and of its last 64 failed calls.
      parameters:
        - $ref: '#/components/parameters/Name'
        - name: id
          in: query
          description: >-
            Only this call. It needs `node`, and `zone` if that is not the gateway's. A failed call
            of a web server has all that its sandbox printed meanwhile.
          schema: {type: string}
        - {name: node, in: query, description: The node that ran the call `id`., schema: {type: string}}
        - $ref: '#/components/parameters/Zone'
        - name: last
          in: query
          description: Number of calls.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 20}
      responses:
        '200':
          description: The output, newest last.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/LogLine'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '429':
          $ref: '#/components/responses/Error'
          description: The tenant has 4 such requests in progress at this scheduler.
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/use:
    get:
      operationId: getUse
      tags: [Functions]
      summary: Get measured resource usage
      description: Operators name another tenant's function as `NAME.TENANT`.
      parameters:
        - $ref: '#/components/parameters/Name'
      responses:
        '200':
          description: Usage in all zones.
          content: {application/json: {schema: {$ref: '#/components/schemas/FunctionUse'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/zones:
    get:
      operationId: getFunctionZones
      tags: [Functions]
      summary: Get the version that each zone runs
      parameters:
        - $ref: '#/components/parameters/Name'
      responses:
        '200':
          description: The zones that the function's pins and its tenant allow.
          content: {application/json: {schema: {$ref: '#/components/schemas/FunctionZones'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/rollout:
    post:
      operationId: stepRollout
      tags: [Functions]
      summary: Widen, finish or abort a rollout
      description: A deployment with `rollout` starts it. A step that was already taken changes nothing.
      parameters:
        - $ref: '#/components/parameters/Name'
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/RolloutStep'}}}}
      responses:
        '204': {description: The change is stored.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        '412': {$ref: '#/components/responses/Error', description: 'The rollout is over, or at another wave.'}
        default: {$ref: '#/components/responses/Error'}

  /v1/rollouts:
    get:
      operationId: listRollouts
      tags: [Functions]
      summary: List the rollouts in progress
      responses:
        '200':
          description: The tenant's rollouts, without their waves. `getFunctionZones` has those.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/RolloutStatus'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/routes:
    get:
      operationId: getRoutes
      tags: [Functions]
      summary: Get routes with call counts and predicted times
      description: Operators cannot read other tenants' routes.
      parameters:
        - $ref: '#/components/parameters/Name'
      responses:
        '200':
          description: Routes in all zones.
          content: {application/json: {schema: {$ref: '#/components/schemas/FunctionRoutes'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/hour:
    get:
      operationId: getHour
      tags: [Functions]
      summary: Get latency per minute of the last hour
      description: >-
        A zone keeps this for the 2048 most recently called functions. Operators name another
        tenant's function as `NAME.TENANT`.
      parameters:
        - $ref: '#/components/parameters/Name'
        - $ref: '#/components/parameters/Zone'
      responses:
        '200':
          description: The statistics.
          content: {application/json: {schema: {$ref: '#/components/schemas/Hour'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404':
          $ref: '#/components/responses/Error'
          description: No such function.
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/sandboxes:
    get:
      operationId: listSandboxes
      tags: [Functions]
      summary: List the sandboxes of all versions in all zones
      description: >-
        Covers up to 32 nodes of each zone, and the 64 oldest sandboxes of each node. Operators name
        another tenant's function as `NAME.TENANT`.
      parameters:
        - $ref: '#/components/parameters/Name'
      responses:
        '200':
          description: The sandboxes, by zone and node.
          content: {application/json: {schema: {$ref: '#/components/schemas/SandboxList'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}

  /v1/functions/{name}/prewarm:
    post:
      operationId: prewarm
      tags: [Functions]
      summary: Start sandboxes in advance
      description: "`name` may also be the name of a model, which `count` more servers then load."
      parameters:
        - $ref: '#/components/parameters/Name'
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                count: {type: integer, minimum: 1, maximum: 10000, default: 1, description: Above 8 for operators.}
      responses:
        '202':
          description: Starting.
          content:
            application/json:
              schema:
                type: object
                required: [begun]
                properties:
                  begun: {type: integer, description: As many as the gateway's zone has capacity for.}
                  pending: {type: integer, description: 'Still to start, as cores become free and nodes get the code.'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NoFunction'}
        default: {$ref: '#/components/responses/Error'}

  /v1/schedules:
    get:
      operationId: listSchedules
      tags: [Schedules]
      summary: List schedules
      responses:
        '200':
          description: The tenant's schedules of all zones, by name.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Schedule'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /v1/schedules/{name}:
    parameters:
      - {name: name, in: path, required: true, description: Like a function name., schema: {type: string}}
    get:
      operationId: getSchedule
      tags: [Schedules]
      summary: Get a schedule
      responses:
        '200':
          description: The schedule.
          content: {application/json: {schema: {$ref: '#/components/schemas/Schedule'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such schedule.}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: putSchedule
      tags: [Schedules]
      summary: Add or replace a schedule
      parameters: [{$ref: '#/components/parameters/ChangeKey'}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/ScheduleSettings'}}}
      responses:
        '200':
          description: The schedule.
          content: {application/json: {schema: {$ref: '#/components/schemas/Schedule'}}}
        '400': {$ref: '#/components/responses/Error', description: 'Invalid expression, time zone or zone.'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: 'No such function, version or alias.'}
        '429': {$ref: '#/components/responses/Error', description: Too many schedules.}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteSchedule
      tags: [Schedules]
      summary: Delete a schedule
      parameters: [{$ref: '#/components/parameters/ChangeKey'}]
      responses:
        '204': {description: Deleted. Queued calls still run.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such schedule.}
        default: {$ref: '#/components/responses/Error'}

  /v1/schedules/{name}/run:
    post:
      operationId: runSchedule
      tags: [Schedules]
      summary: Run a schedule now
      description: Also if it is paused. The times of its ticks do not change.
      parameters:
        - {name: name, in: path, required: true, description: Like a function name., schema: {type: string}}
      responses:
        '202':
          description: The queued run.
          content: {application/json: {schema: {$ref: '#/components/schemas/ScheduleRun'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such schedule.}
        '409': {$ref: '#/components/responses/Error', description: It would overlap the previous run.}
        default: {$ref: '#/components/responses/Error'}

  /v1/schedules/{name}/pause:
    post:
      operationId: pauseSchedule
      tags: [Schedules]
      summary: Pause a schedule
      description: Queued calls still run.
      parameters:
        - {name: name, in: path, required: true, description: Like a function name., schema: {type: string}}
        - {$ref: '#/components/parameters/ChangeKey'}
      responses:
        '200':
          description: The schedule.
          content: {application/json: {schema: {$ref: '#/components/schemas/Schedule'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such schedule.}
        default: {$ref: '#/components/responses/Error'}

  /v1/schedules/{name}/resume:
    post:
      operationId: resumeSchedule
      tags: [Schedules]
      summary: Resume a paused schedule
      description: The ticks during the pause do not run.
      parameters:
        - {name: name, in: path, required: true, description: Like a function name., schema: {type: string}}
        - {$ref: '#/components/parameters/ChangeKey'}
      responses:
        '200':
          description: The schedule.
          content: {application/json: {schema: {$ref: '#/components/schemas/Schedule'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such schedule.}
        default: {$ref: '#/components/responses/Error'}

  /v1/brokers:
    get:
      operationId: listBrokers
      tags: [Sources]
      summary: List brokers
      responses:
        '200':
          description: The brokers that the tenant may use, by name and zone. Zones that do not reply are omitted.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Broker'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /v1/sources:
    get:
      operationId: listSources
      tags: [Sources]
      summary: List sources
      responses:
        '200':
          description: The tenant's sources of all zones, by name.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Source'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /v1/sources/{name}:
    parameters:
      - {name: name, in: path, required: true, description: Like a function name., schema: {type: string}}
    get:
      operationId: getSource
      tags: [Sources]
      summary: Get a source
      responses:
        '200':
          description: The source.
          content: {application/json: {schema: {$ref: '#/components/schemas/Source'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such source.}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: putSource
      tags: [Sources]
      summary: Add or replace a source
      description: >-
        If the source is new, or its topics or its secret change, its zones first try the broker. Nothing is stored
        unless one succeeds. Without a warning, no message that is published after the response is missed.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/SourceSettings'}}}
      responses:
        '200':
          description: The source.
          content: {application/json: {schema: {$ref: '#/components/schemas/Source'}}}
        '400':
          $ref: '#/components/responses/Error'
          description: An invalid setting, a change of broker or zone, or rejected credentials or topics.
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: 'No such broker, function, version or alias.'}
        '429': {$ref: '#/components/responses/Error', description: Too many sources.}
        '503': {$ref: '#/components/responses/Error', description: The broker or the zone cannot be reached.}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteSource
      tags: [Sources]
      summary: Delete a source
      parameters: [{$ref: '#/components/parameters/ChangeKey'}]
      responses:
        '204': {description: Deleted. Its zones remove its position at the broker and its spooled MQTT messages.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such source.}
        default: {$ref: '#/components/responses/Error'}

  /v1/sources/{name}/pause:
    post:
      operationId: pauseSource
      tags: [Sources]
      summary: Pause a source
      description: Running calls complete, and messages wait.
      parameters:
        - {name: name, in: path, required: true, description: Like a function name., schema: {type: string}}
        - {$ref: '#/components/parameters/ChangeKey'}
      responses:
        '200':
          description: The source.
          content: {application/json: {schema: {$ref: '#/components/schemas/Source'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such source.}
        default: {$ref: '#/components/responses/Error'}

  /v1/sources/{name}/resume:
    post:
      operationId: resumeSource
      tags: [Sources]
      summary: Resume a paused source
      description: It continues with the messages that have waited.
      parameters:
        - {name: name, in: path, required: true, description: Like a function name., schema: {type: string}}
        - {$ref: '#/components/parameters/ChangeKey'}
      responses:
        '200':
          description: The source.
          content: {application/json: {schema: {$ref: '#/components/schemas/Source'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such source.}
        default: {$ref: '#/components/responses/Error'}

  /v1/sources/{name}/skip:
    post:
      operationId: skipSource
      tags: [Sources]
      summary: Skip a source's failing messages
      description: Makes dead letters of the messages that have failed and wait for a retry.
      parameters:
        - {name: name, in: path, required: true, description: Like a function name., schema: {type: string}}
        - {name: zone, in: query, description: "Default: all of the source's zones.", schema: {type: string}}
        - {name: backlog, in: query, description: Also skip the fetched messages behind them., schema: {type: boolean}}
      responses:
        '200':
          description: At least one zone has replied.
          content: {application/json: {schema: {$ref: '#/components/schemas/Skipped'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: 'No such source, or no zone consumes it.'}
        default: {$ref: '#/components/responses/Error'}

  /v1/secrets:
    get:
      operationId: listSecrets
      tags: [Secrets]
      summary: List secrets, without their values
      responses:
        '200':
          description: The tenant's secrets, by name.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Secret'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /v1/secrets/{name}:
    parameters:
      - {name: name, in: path, required: true, description: Like a function name., schema: {type: string}}
    put:
      operationId: setSecret
      tags: [Secrets]
      summary: Add a secret or change its value
      description: >-
        A new value restarts the sandboxes that use it. The response waits up to 3 s until the leaders
        of all zones have it.
      parameters:
        - name: force
          in: query
          description: Store it although the gateway's key decrypts none of the stored secrets.
          schema: {type: boolean, default: false}
      requestBody:
        required: true
        description: The value, which is stored unchanged. Up to 16 KiB of UTF-8 without NUL.
        content: {'*/*': {}}
      responses:
        '200': {description: Stored., content: {application/json: {schema: {$ref: '#/components/schemas/Secret'}}}}
        '400':
          $ref: '#/components/responses/Error'
          description: The name or value is invalid, or the gateway's key is missing or different.
        '401': {$ref: '#/components/responses/Unauthorized'}
        '413': {$ref: '#/components/responses/Error', description: The value is too large.}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteSecret
      tags: [Secrets]
      summary: Delete a secret
      parameters:
        - $ref: '#/components/parameters/ChangeKey'
      responses:
        '204': {description: Deleted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/Error', description: No such secret.}
        '409': {$ref: '#/components/responses/Error', description: A newest or published version uses it.}
        default: {$ref: '#/components/responses/Error'}

  /v1/audit:
    get:
      operationId: listAuditRecords
      tags: [Operations]
      summary: List who changed what and when, newest first
      description: Tenants see their own records, operators all.
      parameters:
        - {name: tenant, in: query, description: Only operators can name another tenant., schema: {type: string}}
        - {name: since_ms, in: query, description: Unix time of the oldest record., schema: {type: integer, format: int64}}
        - {name: before, in: query, description: '`next` of the previous page.', schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 500, default: 100}}
      responses:
        '200':
          description: A page. It can have fewer records than `limit` although more follow.
          content: {application/json: {schema: {$ref: '#/components/schemas/AuditPage'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /v1/tokens:
    get:
      operationId: listTokens
      tags: [Tokens]
      summary: List the catalog's tokens, without their text
      security: [{operatorToken: []}]
      parameters:
        - {name: tenant, in: query, description: 'Default: all.', schema: {type: string}}
        - {name: name, in: query, schema: {type: string}}
        - {name: all, in: query, description: Also expired and revoked ones., schema: {type: boolean, default: false}}
        - {name: after, in: query, description: '`next` of the previous page.', schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}}
      responses:
        '200':
          description: The tokens, by tenant and ID.
          content: {application/json: {schema: {$ref: '#/components/schemas/TokenPage'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: createToken
      tags: [Tokens]
      summary: Create a token
      security: [{operatorToken: []}]
      description: Only this response has the token and the secret key. Each request creates another token.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/TokenSettings'}}}
      responses:
        '201':
          description: Created.
          content: {application/json: {schema: {$ref: '#/components/schemas/Token'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/Error', description: No such tenant.}
        default: {$ref: '#/components/responses/Error'}

  /v1/tokens/{id}:
    parameters:
      - {name: id, in: path, required: true, schema: {type: string, pattern: '^[0-9a-f]{16}$'}}
    delete:
      operationId: revokeToken
      tags: [Tokens]
      summary: Revoke a token
      security: [{operatorToken: []}]
      responses:
        '200':
          description: Revoked, now or earlier.
          content: {application/json: {schema: {$ref: '#/components/schemas/Token'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/Error', description: No such token.}
        default: {$ref: '#/components/responses/Error'}

  /v1/issuers:
    get:
      operationId: listIssuers
      tags: [Tokens]
      summary: List the issuers whose ID tokens are accepted
      security: [{operatorToken: []}]
      responses:
        '200':
          description: The issuers, by name.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Issuer'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/issuers/{name}:
    parameters:
      - {name: name, in: path, required: true, description: Like a function name., schema: {type: string}}
    put:
      operationId: setIssuer
      tags: [Tokens]
      summary: Add an issuer, or replace it with all its rules
      security: [{operatorToken: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/IssuerSettings'}}}
      responses:
        '200':
          description: Stored.
          content: {application/json: {schema: {$ref: '#/components/schemas/Issuer'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/Error', description: The tenant of a rule does not exist.}
        '409': {$ref: '#/components/responses/Error', description: Another issuer has this URL and audience.}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: removeIssuer
      tags: [Tokens]
      summary: Remove an issuer
      security: [{operatorToken: []}]
      responses:
        '200':
          description: Removed, now or earlier.
          content: {application/json: {schema: {$ref: '#/components/schemas/Issuer'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/Error', description: No such issuer.}
        default: {$ref: '#/components/responses/Error'}

  /v1/machines:
    get:
      operationId: listMachines
      tags: [Operations]
      summary: List the machines that report, with the state of their NATS users
      security: [{operatorToken: []}]
      parameters:
        - {name: nodes, in: query, description: Also list live nodes., schema: {type: boolean}}
      responses:
        '200':
          description: One entry for each coordinator and scheduler.
          content:
            application/json:
              schema: {type: array, items: {$ref: '#/components/schemas/Machine'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/machines/{node}/certificates:
    parameters:
      - {name: node, in: path, required: true, description: A machine of a joined site., schema: {type: string}}
      - {name: zone, in: query, description: Its zone., schema: {type: string}}
    get:
      operationId: getCertificates
      tags: [Operations]
      summary: Get the certificates of a machine
      security: [{operatorToken: []}]
      responses:
        '200':
          description: The certificates in use, in PEM format, by the names of their files.
          content: {application/json: {schema: {type: object, additionalProperties: {type: string}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: renewCertificates
      tags: [Operations]
      summary: Renew the certificates of a machine
      description: Each must have the issuer, key and names of the present one, and expire later.
      security: [{operatorToken: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: {type: string}}}}
      responses:
        '200':
          description: The certificates in use, in PEM format, by the names of their files.
          content: {application/json: {schema: {type: object, additionalProperties: {type: string}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/revocations:
    post:
      operationId: revokeUsers
      tags: [Operations]
      summary: Lock NATS users out for good
      security: [{operatorToken: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Revocation'}}}
      responses:
        '200':
          description: Stored, now or earlier.
          content:
            application/json:
              schema: {type: object, required: [revision], properties: {revision: {type: integer, format: int64}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/sites:
    get:
      operationId: listSites
      tags: [Operations]
      summary: List the joined sites
      security: [{operatorToken: []}]
      responses:
        '200':
          description: The sites by name, also revoked ones.
          content:
            application/json:
              schema: {type: object, additionalProperties: {$ref: '#/components/schemas/Site'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/sites/{name}:
    parameters:
      - {name: name, in: path, required: true, description: Like a zone name., schema: {type: string}}
    put:
      operationId: setSite
      tags: [Operations]
      summary: Add a joined site, or replace its zones and tenants
      security: [{operatorToken: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Site'}}}
      responses:
        '200':
          description: Stored. The site erases the tenants that it has lost.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Site'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/usage:
    get:
      operationId: getUsage
      tags: [Operations]
      summary: Get the usage of a month
      description: |
        Tenants see their own usage, operators that of all tenants. Only a gateway of the hub has
        that of all zones.
      parameters:
        - name: month
          in: query
          description: A month in UTC, at most 24 months ago. The default is the current one.
          schema: {type: string, pattern: '^[0-9]{4}-[0-9]{2}$'}
        - {name: tenant, in: query, description: Only this tenant., schema: {type: string}}
        - name: by
          in: query
          description: With `tenant`, each tenant has one row.
          schema: {type: string, enum: [function, tenant], default: function}
        - {name: after, in: query, description: The `next` of the previous page., schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 10000, default: 10000}}
      responses:
        '200':
          description: A page of the report.
          content: {application/json: {schema: {$ref: '#/components/schemas/UsageReport'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/activity:
    get:
      operationId: getActivity
      tags: [Operations]
      summary: Get rates, errors and latencies of all zones
      description: >-
        Tenants see their own calls, operators those of all tenants. A zone counts 2048 functions
        separately, and further ones under the name `""`.
      parameters:
        - $ref: '#/components/parameters/Minutes'
        - $ref: '#/components/parameters/CalledFunction'
      responses:
        '200':
          description: The statistics.
          content: {application/json: {schema: {$ref: '#/components/schemas/Activity'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /v1/activity/calls:
    get:
      operationId: searchCalls
      tags: [Operations]
      summary: List calls of all zones, newest first
      description: >-
        A zone keeps its last 4096 calls, and for one hour each tenant's last 500 failed and 500
        rejected calls, up to 20,000 in all. A gateway adds at most 100 per second to each list.
        Tenants see their own calls, operators those of all tenants.
      parameters:
        - $ref: '#/components/parameters/Minutes'
        - $ref: '#/components/parameters/CalledFunction'
        - {name: status, in: query, description: 'Statuses, separated by commas.', schema: {type: string}}
        - {name: id, in: query, schema: {type: string}}
        - {name: attempts, in: query, description: 'With `id`: all attempts of that call.', schema: {type: boolean}}
        - {name: zone, in: query, schema: {type: string}}
        - {name: node, in: query, schema: {type: string}}
        - {name: min_ms, in: query, description: Least duration., schema: {type: number, minimum: 0}}
        - {name: async, in: query, description: Only asynchronous calls., schema: {type: boolean}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 500, default: 100}}
      responses:
        '200':
          description: The calls.
          content: {application/json: {schema: {$ref: '#/components/schemas/CallList'}}}
        '400': {$ref: '#/components/responses/Error', description: A parameter is invalid.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        default: {$ref: '#/components/responses/Error'}

  /v1/nodes:
    get:
      operationId: listNodes
      tags: [Operations]
      summary: List nodes with their sandboxes
      security: [{operatorToken: []}]
      parameters:
        - $ref: '#/components/parameters/Zone'
        - name: sandboxes
          in: query
          description: >-
            With 0, `idle_sandboxes` and `busy_sandboxes` replace each node's `sandboxes`, except for model servers.
            Prefer that for polling. At a time, a gateway builds two full lists of its own zone, and two of other zones.
            Further requests for one wait.
          schema: {type: integer, enum: [0, 1], default: 1}
      responses:
        '200':
          description: The zone's nodes.
          content: {application/json: {schema: {type: [array, 'null'], items: {$ref: '#/components/schemas/Node'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/nodes/{node}:
    get:
      operationId: getNode
      tags: [Operations]
      summary: Get a node with its sandboxes
      security: [{operatorToken: []}]
      parameters:
        - {name: node, in: path, required: true, schema: {type: string}}
        - $ref: '#/components/parameters/Zone'
      responses:
        '200':
          description: The node.
          content: {application/json: {schema: {$ref: '#/components/schemas/Node'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/Error', description: 'No such node.'}
        default: {$ref: '#/components/responses/Error'}

  /v1/nodes/{node}/drain:
    parameters:
      - {name: node, in: path, required: true, schema: {type: string}}
      - $ref: '#/components/parameters/Zone'
    put:
      operationId: drainNode
      tags: [Operations]
      summary: Drain a node
      parameters:
        - name: hand_over
          in: query
          description: First wait up to 45 s until the node's functions are warm on other nodes.
          schema: {type: boolean, default: false}
      security: [{operatorToken: []}]
      responses:
        '200':
          description: The node's new state.
          content: {application/json: {schema: {$ref: '#/components/schemas/Node'}}}
        '400': {$ref: '#/components/responses/Error', description: 'The node is not running.'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/Error', description: No such node.}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: undrainNode
      tags: [Operations]
      summary: Return a node to service
      security: [{operatorToken: []}]
      responses:
        '200':
          description: The node's new state.
          content: {application/json: {schema: {$ref: '#/components/schemas/Node'}}}
        '400': {$ref: '#/components/responses/Error', description: 'The node is not running.'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/Error', description: No such node.}
        default: {$ref: '#/components/responses/Error'}

  /v1/zone:
    get:
      operationId: getZone
      tags: [Operations]
      summary: Get a zone's leaders, load, counters and settings
      security: [{operatorToken: []}]
      parameters:
        - $ref: '#/components/parameters/Zone'
      responses:
        '200': {description: The zone., content: {application/json: {schema: {$ref: '#/components/schemas/Zone'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/zone/drain:
    parameters:
      - $ref: '#/components/parameters/Zone'
    put:
      operationId: drainZone
      tags: [Operations]
      summary: Fail /servingz in a zone, and stop forwarding from other sites
      security: [{operatorToken: []}]
      responses:
        '200': {description: The zone., content: {application/json: {schema: {$ref: '#/components/schemas/Zone'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: undrainZone
      tags: [Operations]
      summary: Return a zone to service
      security: [{operatorToken: []}]
      responses:
        '200': {description: The zone., content: {application/json: {schema: {$ref: '#/components/schemas/Zone'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/zones:
    get:
      operationId: listZones
      tags: [Operations]
      summary: List all zones
      security: [{operatorToken: []}]
      responses:
        '200': {description: The zones., content: {application/json: {schema: {$ref: '#/components/schemas/Cluster'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/zones/{zone}:
    parameters: [{name: zone, in: path, required: true, schema: {type: string}}]
    delete:
      operationId: forgetZone
      tags: [Tenants]
      summary: Give up a zone that is gone for good
      description: Deletions of tenants do not wait for it any more, unless it connects again.
      security: [{operatorToken: []}]
      responses:
        '200':
          description: Forgotten.
          content: {application/json: {schema: {type: object, required: [name], properties: {name: {type: string}}}}}
        '400': {$ref: '#/components/responses/Error', description: The zone is connected.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/Error', description: No such zone.}
        default: {$ref: '#/components/responses/Error'}

  /v1/tenants:
    get:
      operationId: listTenants
      tags: [Operations]
      summary: List usage and rejections by tenant
      security: [{operatorToken: []}]
      parameters:
        - name: limit
          in: query
          schema: {type: integer, minimum: 1, default: 100}
        - name: offset
          in: query
          description: Skip this many tenants. The order follows the load, so it can change between two pages.
          schema: {type: integer, minimum: 0}
        - name: search
          in: query
          description: Only tenants whose name contains this text, in any case.
          schema: {type: string}
        - name: state
          in: query
          description: Only tenants in one of these states. A tenant without an account is active.
          schema: {type: array, items: {type: string, enum: [active, suspended, deleting, deleted]}}
        - name: accounts
          in: query
          description: Add the accounts of the listed tenants.
          schema: {type: boolean, default: false}
      responses:
        '200':
          description: The tenants.
          content: {application/json: {schema: {$ref: '#/components/schemas/Tenants'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: createTenant
      tags: [Tenants]
      summary: Add a tenant
      security: [{operatorToken: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/NewAccount'}}}
      responses:
        '201': {description: Created., content: {application/json: {schema: {$ref: '#/components/schemas/Account'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409': {$ref: '#/components/responses/Error', description: It exists or is being deleted.}
        default: {$ref: '#/components/responses/Error'}

  /v1/accounts:
    get:
      operationId: listAccounts
      tags: [Tenants]
      summary: List the tenants that operators have created or changed
      security: [{operatorToken: []}]
      responses:
        '200':
          description: The tenants by name, also deleted ones.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Account'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/tenants/{tenant}:
    parameters: [{$ref: '#/components/parameters/Tenant'}]
    get:
      operationId: getTenant
      tags: [Tenants]
      summary: Get a tenant's state and limits
      security: [{operatorToken: []}]
      responses:
        '200': {description: The tenant., content: {application/json: {schema: {$ref: '#/components/schemas/Account'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/Error', description: No such tenant.}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteTenant
      tags: [Tenants]
      summary: Delete a tenant and its data
      description: The deletion cannot be undone. It is complete when the state is `deleted`.
      security: [{operatorToken: []}]
      responses:
        '202': {description: Started., content: {application/json: {schema: {$ref: '#/components/schemas/Account'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/Error', description: No such tenant.}
        default: {$ref: '#/components/responses/Error'}

  /v1/tenants/{tenant}/limits:
    parameters: [{$ref: '#/components/parameters/Tenant'}]
    patch:
      operationId: setTenantLimits
      tags: [Tenants]
      summary: Change a tenant's limits
      description: Limits that the body does not name stay.
      security: [{operatorToken: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/TenantLimits'}}}
      responses:
        '200': {description: Changed., content: {application/json: {schema: {$ref: '#/components/schemas/Account'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/Error', description: No such tenant.}
        default: {$ref: '#/components/responses/Error'}

  /v1/tenants/{tenant}/suspend:
    parameters: [{$ref: '#/components/parameters/Tenant'}]
    post:
      operationId: suspendTenant
      tags: [Tenants]
      summary: Stop a tenant's requests, calls, schedules and sources
      security: [{operatorToken: []}]
      responses:
        '200': {description: Suspended., content: {application/json: {schema: {$ref: '#/components/schemas/Account'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/Error', description: No such tenant.}
        default: {$ref: '#/components/responses/Error'}

  /v1/tenants/{tenant}/resume:
    parameters: [{$ref: '#/components/parameters/Tenant'}]
    post:
      operationId: resumeTenant
      tags: [Tenants]
      summary: End a tenant's suspension
      security: [{operatorToken: []}]
      responses:
        '200': {description: Resumed., content: {application/json: {schema: {$ref: '#/components/schemas/Account'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/Error', description: No such tenant.}
        default: {$ref: '#/components/responses/Error'}

  /v1/llm:
    get:
      operationId: listModelServers
      tags: [Operations]
      summary: List the model servers of all zones, their models and the queues
      security: [{operatorToken: []}]
      responses:
        '200':
          description: The servers.
          content: {application/json: {schema: {$ref: '#/components/schemas/ModelServers'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/model:
    get:
      operationId: getModel
      tags: [Operations]
      summary: Get the leader's model
      security: [{operatorToken: []}]
      parameters:
        - $ref: '#/components/parameters/Zone'
        - name: here
          in: query
          description: Get the model of this gateway's scheduler. Excludes `zone`.
          schema: {type: string, enum: ['1']}
      responses:
        '200': {description: The model., content: {application/json: {schema: {$ref: '#/components/schemas/Model'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/calls:
    get:
      operationId: listCalls
      tags: [Operations]
      summary: Follow completed calls
      security: [{operatorToken: []}]
      parameters:
        - name: since
          in: query
          description: '`next` of the previous response. 0 returns only the position to start from.'
          schema: {type: integer, format: int64, minimum: 0, default: 0}
        - $ref: '#/components/parameters/Zone'
      responses:
        '200': {description: A page., content: {application/json: {schema: {$ref: '#/components/schemas/CallPage'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/policy:
    post:
      operationId: setPolicy
      tags: [Operations]
      summary: Change the scheduling policy or its mode
      security: [{operatorToken: []}]
      parameters:
        - $ref: '#/components/parameters/Zone'
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/PolicyChange'}}}}
      responses:
        '200':
          description: The settings now in effect.
          content: {application/json: {schema: {$ref: '#/components/schemas/Policy'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/policy/trial:
    get:
      operationId: getTrial
      tags: [Operations]
      summary: Get a zone's current or last policy trial
      description: Responds with 404 if the zone has had none.
      security: [{operatorToken: []}]
      parameters:
        - $ref: '#/components/parameters/Zone'
      responses:
        '200':
          description: The trial and its results so far.
          content: {application/json: {schema: {$ref: '#/components/schemas/Trial'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: startTrial
      tags: [Operations]
      summary: Start a policy trial
      description: Responds with 409 if one is running.
      security: [{operatorToken: []}]
      parameters:
        - $ref: '#/components/parameters/Zone'
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/TrialPlan'}}}}
      responses:
        '201':
          description: The trial has started.
          content: {application/json: {schema: {$ref: '#/components/schemas/Trial'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: stopTrial
      tags: [Operations]
      summary: Stop the policy trial
      description: A trial that has ended stays as it is.
      security: [{operatorToken: []}]
      parameters:
        - $ref: '#/components/parameters/Zone'
      responses:
        '200':
          description: The trial and its results.
          content: {application/json: {schema: {$ref: '#/components/schemas/Trial'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/flush:
    post:
      operationId: flush
      tags: [Operations]
      summary: Empty the caches of a zone's nodes
      security: [{operatorToken: []}]
      parameters:
        - $ref: '#/components/parameters/Zone'
      responses:
        '200': {description: An empty object., content: {application/json: {schema: {type: object}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/reach:
    get:
      operationId: getReach
      tags: [Operations]
      summary: Check which zones have saved a change of a tenant, token or issuer
      description: Waits up to 3 s for the zones.
      security: [{operatorToken: []}]
      parameters:
        - name: revision
          in: query
          required: true
          description: The `revision` in the response of the change.
          schema: {type: integer, format: int64}
      responses:
        '200':
          description: The zones that have saved it, and the others.
          content: {application/json: {schema: {$ref: '#/components/schemas/Reach'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/doctor:
    get:
      operationId: getHealthReport
      tags: [Operations]
      summary: Get a health report
      description: Responds within 3 s. `rubato doctor` compares the reports of all gateways.
      security: [{operatorToken: []}]
      responses:
        '200':
          description: The report.
          content: {application/json: {schema: {$ref: '#/components/schemas/HealthReport'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/metrics:
    get:
      operationId: getFunctionMetrics
      tags: [Operations]
      summary: Get per-function metrics
      security: [{operatorToken: []}]
      responses:
        '200':
          description: This gateway's metrics, in Prometheus format.
          content: {text/plain: {schema: {type: string}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/profile/{kind}:
    get:
      operationId: getProfile
      tags: [Operations]
      summary: Get a Go profile
      description: Profiles this scheduler, a node of its zone, or a coordinator.
      security: [{operatorToken: []}]
      parameters:
        - name: kind
          in: path
          required: true
          schema: {type: string, enum: [cpu, block, mutex, heap, allocs, goroutine, goroutineleak]}
        - name: seconds
          in: query
          description: For `cpu`, `block` and `mutex`.
          schema: {type: integer, minimum: 1, maximum: 100, default: 10}
        - {name: node, in: query, description: Name of a node., schema: {type: string}}
        - {name: coordinator, in: query, description: Name of a coordinator., schema: {type: string}}
      responses:
        '200': {description: A profile for `go tool pprof`., content: {application/octet-stream: {}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/Error', description: No such node in this zone.}
        default: {$ref: '#/components/responses/Error'}

  /v1/public-host:
    get:
      operationId: checkPublicHost
      tags: [Operations]
      summary: Check whether a host name belongs to a public function
      description: For proxies that obtain certificates on demand. See docs/guides/https.md.
      security: []
      parameters:
        - name: domain
          in: query
          required: true
          description: A host name in lower case, without a port.
          schema: {type: string}
      responses:
        '204': {description: It is the name of a public function or alias.}
        '404': {$ref: '#/components/responses/Error', description: 'Any other name, also that of a private function.'}
        default: {$ref: '#/components/responses/Error'}

  /healthz:
    get:
      operationId: getLiveness
      tags: [Health]
      summary: Liveness probe
      security: []
      responses:
        '200': {description: The process is running., content: {text/plain: {schema: {type: string}}}}

  /readyz:
    get:
      operationId: getReadiness
      tags: [Health]
      summary: Readiness probe
      security: []
      responses:
        '200': {description: The gateway can serve calls., content: {text/plain: {schema: {type: string}}}}
        '503': {description: It cannot; the body has the reason., content: {text/plain: {schema: {type: string}}}}

  /servingz:
    get:
      operationId: getServing
      tags: [Health]
      summary: Health check for load balancers
      description: Fails like `/readyz`, without a node or a zone to forward to, and during a site's first copy.
      security: []
      responses:
        '200': {description: The gateway should get calls., content: {text/plain: {schema: {type: string}}}}
        '503': {description: It should not; the body has the reason., content: {text/plain: {schema: {type: string}}}}

  /metrics:
    get:
      operationId: getMetrics
      tags: [Health]
      summary: Get the scheduler's metrics
      security: []
      responses:
        '200': {description: Metrics in Prometheus format., content: {text/plain: {schema: {type: string}}}}
        '503': {description: Too many concurrent scrapes., content: {text/plain: {schema: {type: string}}}}

components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: 'A tenant''s token. With `auth: off`, none is needed, and the header `X-Tenant` names the tenant.'
    operatorToken:
      type: http
      scheme: bearer
      description: >-
        An operator's token. The role `monitor` can read metrics, nodes, zones, machines and health checks too.
        With `auth: off`, every caller is an operator.

  parameters:
    Minutes:
      name: minutes
      in: query
      description: The range, of which the current minute is the last.
      schema: {type: integer, minimum: 1, maximum: 60, default: 60}
    Tenant: {name: tenant, in: path, required: true, schema: {type: string}}
    CalledFunction:
      name: function
      in: query
      description: Only this function, as `NAME` or `TENANT/NAME`.
      schema: {type: string}
    Name:
      name: name
      in: path
      required: true
      description: 'The function: 1 to 64 of `A-Z a-z 0-9 - _`, starting and ending with a letter or digit.'
      schema: {type: string}
    Target:
      name: name
      in: path
      required: true
      description: '`NAME`, optionally followed by `:VERSION` or `:ALIAS`, and by `.TENANT`.'
      schema: {type: string}
    ID:
      name: id
      in: path
      required: true
      description: The call's ID, from `X-Request-Id` or `Location`.
      schema: {type: string}
    Zone:
      name: zone
      in: query
      description: Query this zone's leader instead of the gateway's.
      schema: {type: string}
    ChangeKey:
      name: Idempotency-Key
      in: header
      description: Makes the change safe to retry.
      schema: {type: string, maxLength: 64}
    IfVersion:
      name: If-Match
      in: header
      description: The version that the function or the alias must have now, like `"7"`.
      schema: {type: string}
    IfNew: {name: If-None-Match, in: header, description: 'With `*`, it must not exist yet.', schema: {type: string}}
    SettingsVersion:
      name: X-Settings-Version
      in: header
      description: The log version of the newest settings that the sender knows. Newer ones are kept.
      schema: {type: integer, minimum: 1, default: 5}
    IfNoneMatch: {name: If-None-Match, in: header, description: 'An `ETag`, or `*`.', schema: {type: string}}
    Input:
      name: X-Input
      in: header
      description: >-
        Keys of input objects; `SITE:KEY` for an edge site. `s3://BUCKET/KEY`, percent-encoded, is only
        a placement hint. May be repeated.
      schema: {type: array, items: {type: string}, maxItems: 16}
    Deadline:
      name: X-Deadline-Ms
      in: header
      description: 'Deadline for the whole call. Default: 15 minutes of waiting, plus the function''s timeout.'
      schema: {type: integer, minimum: 1, maximum: 900000}
    Priority:
      name: X-Priority
      in: header
      description: '7-9: latency class; 1-3: deferrable; others: default.'
      schema: {type: integer, minimum: 0, maximum: 9}
    AffinityKey:
      name: X-Affinity-Key
      in: header
      description: Prefer a sandbox that has served this key.
      schema: {type: string, maxLength: 256}
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: Calls with the same key run once and share the result.
      schema: {type: string, maxLength: 256}
    Traceparent:
      name: traceparent
      in: header
      description: W3C trace context. Ignored if invalid.
      schema: {type: string}
    EventID:
      name: ce-id
      in: header
      description: With `ce-source`, the default idempotency key of a CloudEvent.
      schema: {type: string}
    EventSource: {name: ce-source, in: header, description: See `ce-id`., schema: {type: string}}
    CallID:
      name: X-Call-Id
      in: header
      description: Your own ID for the call.
      schema: {type: string, maxLength: 256}

  headers:
    Server-Timing:
      description: Durations of `queue`, `delay`, `fetch`, `init`, `net` and `run`, in ms.
      schema: {type: string}
    X-Zone: {description: The zone that scheduled the call., schema: {type: string}}
    X-Decision:
      description: The scheduling decision.
      schema: {type: string, enum: [run, delayed, queued, forwarded, refused]}
    X-Node: {description: The node that ran the call., schema: {type: string}}
    X-Start-Type: {description: State of the sandbox., schema: {type: string, enum: [cold, prepared, warm]}}
    X-Estimate: {description: Source of the prediction., schema: {type: string, enum: [forest, averages, none]}}
    X-Model-Version: {description: Version of the model., schema: {type: integer, format: int64}}
    X-Function-Version: {description: The version that ran., schema: {type: integer, format: int64}}
    X-Fetched-Bytes: {description: Bytes that the node fetched., schema: {type: integer, format: int64}}
    X-S3-Cache:
      description: Reads through the node's S3 proxy; absent if there were none.
      schema: {type: string, examples: ['hits=1, misses=0, saved-bytes=5000000, downloaded-bytes=0']}
    X-Call-Id: {description: 'The caller''s `X-Call-Id`, or else the call''s ID.', schema: {type: string}}
    X-Start-Time: {description: 'Arrival of the request, in Unix nanoseconds.', schema: {type: integer, format: int64}}
    Location: {description: Path of the result., schema: {type: string}}
    Preference-Applied: {description: The call is asynchronous., schema: {type: string, enum: [respond-async]}}
    Retry-After: {description: Seconds to wait; with every 429 and 503., schema: {type: integer}}
    ETag: {description: 'The SHA-256, in quotes.', schema: {type: string}}
    X-Next: {description: 'The next `after`, if there are more objects.', schema: {type: string}}
    WWW-Authenticate: {description: '`Bearer realm="rubato"`.', schema: {type: string}}

  requestBodies:
    ModelRequest:
      description: As the API's owner specifies it. `Content-Type` is ignored.
      required: true
      content:
        application/json:
          schema: {type: object, required: [model], properties: {model: {type: string}}, additionalProperties: true}

  responses:
    ModelResponse:
      description: The server's response, unchanged. A stream that fails ends with an error event.
      headers:
        Cache-Control: {description: '`no-cache` for a stream.', schema: {type: string}}
        X-Accel-Buffering: {description: '`no` for a stream, so that nginx does not buffer it.', schema: {type: string}}
        Server-Timing: {$ref: '#/components/headers/Server-Timing'}
        X-Zone: {$ref: '#/components/headers/X-Zone'}
        X-Decision: {$ref: '#/components/headers/X-Decision'}
        X-Node: {$ref: '#/components/headers/X-Node'}
        X-Start-Type: {$ref: '#/components/headers/X-Start-Type'}
        X-Estimate: {$ref: '#/components/headers/X-Estimate'}
        X-Model-Version: {$ref: '#/components/headers/X-Model-Version'}
        X-Function-Version: {$ref: '#/components/headers/X-Function-Version'}
        X-Fetched-Bytes: {$ref: '#/components/headers/X-Fetched-Bytes'}
      content: {application/json: {}, text/event-stream: {}}
    OpenAIError:
      description: An error of the gateway, or of the model server with its status.
      headers: &modelErrorHeaders
        Retry-After: {$ref: '#/components/headers/Retry-After'}
        WWW-Authenticate: {$ref: '#/components/headers/WWW-Authenticate'}
        Server-Timing: {$ref: '#/components/headers/Server-Timing'}
        X-Zone: {$ref: '#/components/headers/X-Zone'}
        X-Decision: {$ref: '#/components/headers/X-Decision'}
        X-Node: {$ref: '#/components/headers/X-Node'}
        X-Start-Type: {$ref: '#/components/headers/X-Start-Type'}
        X-Estimate: {$ref: '#/components/headers/X-Estimate'}
        X-Model-Version: {$ref: '#/components/headers/X-Model-Version'}
        X-Function-Version: {$ref: '#/components/headers/X-Function-Version'}
        X-Fetched-Bytes: {$ref: '#/components/headers/X-Fetched-Bytes'}
      content: {application/json: {schema: {$ref: '#/components/schemas/OpenAIError'}}}
    AnthropicError:
      description: The same in Anthropic's API.
      headers: *modelErrorHeaders
      content: {application/json: {schema: {$ref: '#/components/schemas/AnthropicError'}}}
    Error:
      description: An error. Any operation can return 400, 403, 429, 500 or 503; http.md lists all codes.
      headers:
        Retry-After: {$ref: '#/components/headers/Retry-After'}
      content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
    Unauthorized:
      description: The token is missing or unknown.
      headers:
        WWW-Authenticate: {$ref: '#/components/headers/WWW-Authenticate'}
      content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
    Forbidden:
      description: The token is not an operator's.
      content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
    NoFunction:
      description: No such function.
      content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
    CallError:
      description: The call failed or was rejected.
      headers:
        Retry-After: {$ref: '#/components/headers/Retry-After'}
        Server-Timing: {$ref: '#/components/headers/Server-Timing'}
        X-Zone: {$ref: '#/components/headers/X-Zone'}
        X-Decision: {$ref: '#/components/headers/X-Decision'}
        X-Node: {$ref: '#/components/headers/X-Node'}
        X-Start-Type: {$ref: '#/components/headers/X-Start-Type'}
        X-Estimate: {$ref: '#/components/headers/X-Estimate'}
        X-Model-Version: {$ref: '#/components/headers/X-Model-Version'}
        X-Function-Version: {$ref: '#/components/headers/X-Function-Version'}
        X-Fetched-Bytes: {$ref: '#/components/headers/X-Fetched-Bytes'}
        X-S3-Cache: {$ref: '#/components/headers/X-S3-Cache'}
      content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
    Accepted:
      description: The asynchronous call is stored on disk.
      headers:
        Location: {$ref: '#/components/headers/Location'}
        Preference-Applied: {$ref: '#/components/headers/Preference-Applied'}
        X-Call-Id: {$ref: '#/components/headers/X-Call-Id'}
        X-Start-Time: {$ref: '#/components/headers/X-Start-Time'}
      content: {application/json: {schema: {$ref: '#/components/schemas/Invocation'}}}
    FunctionResponse:
      description: >-
        The function's status, headers and body, or an Error from the gateway. Anonymous callers get
        no scheduling headers.
      headers:
        X-Call-Id: {$ref: '#/components/headers/X-Call-Id'}
        X-Start-Time: {$ref: '#/components/headers/X-Start-Time'}
        Server-Timing: {$ref: '#/components/headers/Server-Timing'}
        X-Zone: {$ref: '#/components/headers/X-Zone'}
        X-Decision: {$ref: '#/components/headers/X-Decision'}
        X-Node: {$ref: '#/components/headers/X-Node'}
        X-Start-Type: {$ref: '#/components/headers/X-Start-Type'}
        X-Estimate: {$ref: '#/components/headers/X-Estimate'}
        X-Model-Version: {$ref: '#/components/headers/X-Model-Version'}
        X-Function-Version: {$ref: '#/components/headers/X-Function-Version'}
        X-Fetched-Bytes: {$ref: '#/components/headers/X-Fetched-Bytes'}
        X-S3-Cache: {$ref: '#/components/headers/X-S3-Cache'}
        Content-Security-Policy:
          description: Sandboxes the pages of tenants that may not use the shared origin.
          schema: {type: string}
      content: {'*/*': {}}

  schemas:
    ErrorCode:
      type: string
      enum:
        [invalid, denied, not_found, exists, precondition_failed, too_large, mismatch, overloaded, canceled, internal,
         function_error,
         unavailable, fenced, deadline]
      description: >-
        http.md lists the status and the cause of each code. `fenced` (503) means that the leader
        was replaced.
    Error:
      description: The body of every error response.
      type: object
      required: [code, message, request_id]
      properties:
        code: {$ref: '#/components/schemas/ErrorCode'}
        message: {type: string, description: 'What is wrong and, for 400, what is expected.'}
        request_id: {type: string}
        detail: {description: 'The error that the function returned, or a StartFailure.'}
        not_started: {type: boolean, description: 'Nothing ran, so a retry is safe.'}
    OpenAIError:
      description: An error in OpenAI's form.
      type: object
      required: [error]
      properties:
        error:
          type: object
          required: [message]
          properties:
            message: {type: string}
            type: {type: string}
            param: {type: [string, 'null']}
            code:
              type: string
              description: '`model_not_found`, `invalid_api_key`, `rate_limit_exceeded` or an `ErrorCode`.'
    AnthropicError:
      description: An error in Anthropic's form.
      type: object
      required: [type, error]
      properties:
        type: {type: string, enum: [error]}
        error: {type: object, required: [type, message], properties: {type: {type: string}, message: {type: string}}}
    OpenAIModels:
      description: A list of models in OpenAI's form.
      type: object
      required: [object, data]
      properties:
        object: {type: string, enum: [list]}
        data: {type: array, items: {$ref: '#/components/schemas/OpenAIModel'}}
    OpenAIModel:
      description: A model of attached servers.
      type: object
      required: [id, object, created, owned_by]
      properties:
        id: {type: string, description: 'Its name as a server lists it, or an alias.'}
        object: {type: string, enum: [model]}
        created: {type: integer, format: int64, description: Unix time of its discovery; 0 until it is deployed.}
        owned_by: {type: string, description: The tenant in `models.tenant`.}
        context_length: {type: integer, description: 'The shortest that its servers report, in tokens.'}
        max_model_len: {type: integer, description: 'The same, as vLLM names it.'}
    StartFailure:
      description: Where a start check failed.
      type: object
      required: [zone, node, output]
      properties:
        zone: {type: string}
        node: {type: string}
        output: {type: string, description: The last output of the sandbox.}
    Invocation:
      description: The state of a call.
      type: object
      required: [id, state]
      properties:
        id: {type: string}
        state: {type: string, enum: [pending, canceling, done]}
        code: {$ref: '#/components/schemas/ErrorCode'}
        message: {type: string, description: 'The error, if the call failed.'}
        result: {description: 'The result, if it is JSON.'}
        result_base64:
          type: string
          contentEncoding: base64
          description: Any other result, including JSON that is not UTF-8.
        large:
          type: boolean
          description: 'The result exceeds 256 KiB. Get it with `Accept: application/octet-stream`.'
        timing: {$ref: '#/components/schemas/Timing'}
    Timing:
      description: Where a call ran, and its phases as in `Server-Timing`.
      type: object
      required:
        [queue_ms, delay_ms, fetch_ms, init_ms, net_ms, run_ms, fetched_bytes, zone, node, model_version, version,
         missed]
      properties:
        backlog_ms: {type: number, description: From the acceptance of an asynchronous call to its last attempt.}
        queue_ms: {type: number, description: Waiting for a free slot.}
        delay_ms: {type: number, description: Waiting for a better node.}
        fetch_ms: {type: number, description: 'Fetching inputs, and S3 downloads of a call with hints.'}
        init_ms: {type: number, description: Starting the sandbox.}
        net_ms: {type: number, description: Messages between scheduler and node.}
        run_ms: {type: number}
        body_ms: {type: number, description: The part of `run_ms` spent on a streamed body.}
        fetched_bytes: {type: integer, format: int64}
        zone: {type: string}
        site: {type: string, description: Absent for the hub.}
        node: {type: string}
        model_version: {type: integer, format: int64}
        version: {type: integer, format: int64, description: Of the function.}
        missed: {type: boolean, description: The call missed its deadline.}
        s3: {$ref: '#/components/schemas/S3Use'}
    S3Use:
      description: Reads through the nodes' S3 proxies. Each request is a hit or a miss, also for a range.
      type: object
      required: [hits, misses, saved_bytes, downloaded_bytes]
      properties:
        hits: {type: integer, format: int64}
        misses: {type: integer, format: int64}
        saved_bytes: {type: integer, format: int64, description: Read from the cache.}
        downloaded_bytes: {type: integer, format: int64, description: Read from the store.}
    S3EventOutcomes:
      description: What became of each record of a bucket notification, in their order.
      type: object
      required: [records]
      properties:
        records: {type: [array, 'null'], items: {$ref: '#/components/schemas/S3EventOutcome'}}
    S3EventOutcome:
      description: What became of one record.
      type: object
      required: [state]
      properties:
        state: {type: string, enum: [queued, duplicate, filtered]}
        id: {type: string, description: 'Of the call, unless the record was filtered.'}
    Deployment:
      description: >-
        The settings of a function. `runtime` and `artifact` are required unless `keep=true` takes
        them from the previous version.
      type: object
      properties:
        runtime: {type: string, enum: [process, wasm, model], description: Only schedulers deploy models.}
        rollout: {$ref: '#/components/schemas/RolloutPlan'}
        artifact:
          type: string
          pattern: '^([0-9a-f]{64})?$'
          description: SHA-256 of an uploaded artifact. Empty for a model.
        model: {type: string, description: The name of a model of attached servers.}
        package:
          type: string
          enum: ['', zip, image]
          description: >-
            The artifact's format. Empty: a single file. `image`: an OCI image configuration, with its layers
            in `layers`.
        layers:
          type: array
          items: {$ref: '#/components/schemas/Layer'}
          description: Shared zips (up to 5) or image layers (up to 127). Upload them first.
        interpreter: {type: string, enum: ['', python3, nodejs], description: Runs a zip of source code.}
        handler: {type: string, description: 'What the interpreter calls, like `app.run`.'}
        web: {$ref: '#/components/schemas/Web'}
        concurrency:
          type: integer
          minimum: 0
          maximum: 200
          description: 'Concurrent calls per sandbox. 0: 50 for web servers, otherwise 1.'
        memory_mb: {type: integer, minimum: 1, maximum: 1048576, default: 128, description: Memory limit of a sandbox.}
        timeout_ms:
          type: integer
          format: int64
          minimum: 1
          maximum: 900000
          default: 30000
          description: Time limit of a call on its node, including fetching inputs and starting the sandbox.
        env:
          type: [object, 'null']
          additionalProperties: {type: string}
          maxProperties: 64
          description: Environment variables.
        arch:
          type: string
          description: >-
            Node architecture, like `amd64`. Detected from an executable, and a conflicting value is rejected.
            Set it for a script that needs one.
        accelerator:
          type: string
          description: A class like `gpu-a100`, or a family like `gpu`, which matches every class starting with `gpu-`.
        tags: {type: array, items: {type: string}, maxItems: 16, description: Tags that a node must all have.}
        sites:
          type: array
          items: {type: string}
          maxItems: 64
          description: 'Zones that may run the function. Default: all.'
        single_server:
          type: boolean
          description: Send all calls to one web server process; without `sites`, in the gateway's zone.
        objective_deadline_ms:
          type: integer
          format: int64
          minimum: 0
          maximum: 900000
          description: 'Latency objective. 0: none.'
        objective_share:
          type: number
          minimum: 0
          exclusiveMaximum: 1
          description: >-
            Fraction of calls that should meet the objective; 0 means 0.95. Up to 0.95, the scheduler uses the
            95% bound of its prediction, and above that the 99% bound.
        price_weight:
          type: number
          description: 'Milliseconds that one unit of a node''s `price_per_hour` is worth in placement. Default: 0.'
        miss_weight:
          type: number
          description: 'Milliseconds that a missed deadline is worth in placement. Default: 0.'
        delay_off: {type: boolean, description: Never wait for a better node.}
        idempotent: {type: boolean, description: 'Allow hedging: a slow call may also run on a second node.'}
        min_warm:
          type: integer
          minimum: 0
          maximum: 100
          description: >-
            Sandboxes that each zone keeps warm. They start only while another slot stays free among nodes
            with the same labels.
        affinity_from:
          type: string
          description: >-
            Where requests carry their affinity key: `header:NAME`, `cookie:NAME`, `query:NAME`, `path:N` or
            `json:FIELD`.
        s3:
          type: string
          description: A store in the nodes' `s3_stores`, which the function reaches through their caching proxy.
        app:
          type: string
          description: The application whose file deployed this version. `rubato apply --prune` deletes only its own.
        secrets:
          type: [object, 'null']
          additionalProperties: {type: string}
          maxProperties: 16
          description: >-
            The name of a secret for each environment variable. If the function has secrets, an update
            must send this field (`{}` removes them) or use `keep=true`, which merges it; there, an empty
            name removes one, and `null` all.
        path_prefix:
          type: boolean
          description: >-
            Show a WSGI or ASGI application the prefix `/function/NAME`. An access check that compares the
            whole path with `/admin` then lets `/function/NAME/admin` pass.
        calls:
          type: array
          items: {type: string}
          description: Functions of the tenant that this one may call, at the URL in `RUBATO_CALLS_URL`.
        http_routes:
          type: array
          maxItems: 128
          items: {type: string}
          description: 'The only requests that the function URL accepts, like `GET /items/{id}`. Default: all.'
        event_format:
          type: string
          enum: ['', '1.0', '2.0']
          description: 'Payload format of the events that a handler gets for HTTP requests. Default: 2.0.'
        event_headers:
          type: array
          items: {type: string}
          description: Header names as events of format 1.0 spell them. `*` puts all others in lower case.
        batching: {type: boolean, description: The web server gets up to its concurrency however much one call computes.}
        no_replace: {type: boolean, description: Do not replace a sandbox after ten failed calls in a row.}
        no_prewarm: {type: boolean, description: Do not start sandboxes ahead of predicted or scheduled calls.}
        no_sketch: {type: boolean, description: Do not predict run times from routes and arguments.}
        isolation:
          type: string
          enum: ['', process, landlock, namespaces, users]
          description: 'Default: the best that the node supports.'
        network:
          type: string
          enum: ['', outbound, none, host]
          description: 'Default: `outbound`, if the node supports it.'
        http: {$ref: '#/components/schemas/HTTP'}
        isolated:
          type: boolean
          description: Set by the coordinators for process functions. Stored versions can lack it.
        hold_memory:
          type: boolean
          description: Set by the coordinators for process functions. Stored versions can lack it.
        named:
          type: array
          items: {type: string}
          description: Flags that `rubato deploy` keeps instead of detecting them again, like `command`.
        description: {type: string, description: Free text.}
        role: {type: string, description: Free text.}
        owner_tags:
          type: object
          additionalProperties: {type: string}
          maxProperties: 50
          description: Free-form metadata.
        runtime_name: {type: string, description: 'The runtime''s name in the AWS Lambda API, like `python3.12`.'}
        modified_ms:
          type: integer
          format: int64
          description: >-
            Unix time of the deployment. Missing if the request had an `Idempotency-Key`, and in
            some stored versions. Ignored in requests.
        aws_settings:
          type: object
          additionalProperties: {type: string}
          description: Settings of the AWS Lambda API that are stored but have no effect.
        at_most_once: {type: boolean, description: Reserved; `true` is rejected.}
    Layer:
      description: A layer of a function.
      type: object
      required: [artifact]
      properties:
        artifact: {type: string, description: SHA-256 of an uploaded artifact.}
        bytes: {type: integer, format: int64, description: Set by the gateway.}
        name:
          type: string
          description: For `installed-dependencies`, nodes link its `nodejs/node_modules` into the package.
    Platforms:
      description: What native code must be built for.
      type: object
      required: [platforms]
      properties:
        platforms:
          type: array
          items:
            type: object
            required: [zone, arch, interpreters]
            properties:
              zone: {type: string}
              arch: {type: string}
              interpreters:
                type: object
                additionalProperties: {type: string}
                description: Versions by interpreter, such as `3.12` or `22`.
        silent: {type: array, items: {type: string}, description: Zones that did not reply.}
    Web:
      description: Makes the function a web server.
      type: object
      properties:
        command: {type: string, description: Shell command that starts the server.}
        port: {type: integer, description: For servers that ignore the environment variable `PORT`.}
    HTTP:
      description: Access to the function URL, and CORS.
      type: object
      properties:
        public: {type: boolean, description: Callers need no token.}
        origins:
          type: array
          items: {type: string}
          description: Allowed origins, like `https://www.example.org`, or `*`.
        methods: {type: array, items: {type: string}, description: 'Allowed methods. Default: all.'}
        headers:
          type: array
          items: {type: string}
          description: 'Allowed request headers. Default: all.'
        exposed: {type: array, items: {type: string}, description: Response headers that pages may read.}
        credentials: {type: boolean, description: Named origins may send cookies. Does not apply to `*`.}
        max_age_seconds:
          type: integer
          minimum: 0
          maximum: 86400
          description: How long browsers cache the preflight response.
        caller_headers:
          type: array
          items: {type: string}
          description: Additional headers that scope idempotency keys to a caller.
    Function:
      description: A version of a function.
      allOf:
        - $ref: '#/components/schemas/Deployment'
        - type: object
          required: [name, tenant, version, artifact_bytes]
          properties:
            name: {type: string}
            tenant: {type: string}
            version: {type: integer, format: int64}
            artifact_bytes: {type: integer, format: int64}
            mode: {type: string, description: 'The policy mode, if an operator has set one for this function.'}
            published: {type: boolean, description: Only in lists of versions.}
            controls: {$ref: '#/components/schemas/Controls'}
            url:
              type: string
              description: >-
                The function URL: a custom domain, a host name in the wildcard domain, or a path under
                `/function/`, with the scheme and port of your request. In lists of versions, only published
                ones have it.
            alias_urls: {type: object, additionalProperties: {type: string}, description: The URL of each alias.}
    Controls:
      description: Settings that hold for all versions of a function. Lists of versions do not have them.
      type: object
      properties:
        max_running: {type: integer, description: 'The concurrency limit in each zone, if there is one.'}
        async: {$ref: '#/components/schemas/AsyncPolicy'}
        private: {type: boolean, description: All versions require a token.}
        restarts: {type: integer, format: int64, description: How often the function was restarted.}
        anywhere: {type: boolean, description: A site's call may run at the hub instead of waiting for a cold start.}
        finish_abandoned: {type: boolean, description: A handler's call may continue after its caller gives up.}
        forward_first_calls: {type: boolean, description: A site's first call may go to a zone where it has worked.}
        eager_forwarding: {type: boolean, description: Edge zones forward calls for speed from the second call on.}
    RemoteRecords:
      type: object
      properties:
        keys: {type: array, items: {type: string}, description: 'Keys of objects, as `PLACE:KEY`.'}
        missing: {type: array, items: {type: string}, description: The places that did not reply.}
    Reach:
      description: Where a change of a tenant, token or issuer is in effect.
      type: object
      required: [revision, reached, unreached]
      properties:
        revision: {type: integer, format: int64}
        reached: {type: array, items: {type: string}, description: The zones whose schedulers have all saved it.}
        unreached: {type: array, items: {$ref: '#/components/schemas/SchedulerReach'}}
        holding:
          type: array
          items: {$ref: '#/components/schemas/SchedulerReach'}
          description: The schedulers that have `held`.
    SchedulerReach:
      description: Whether a scheduler has saved a change.
      type: object
      required: [zone, state]
      properties:
        zone: {type: string}
        scheduler: {type: string, description: Absent if the whole zone does not reply.}
        state: {type: string, enum: [saved, pending, silent, diverged, offline, forgotten]}
        held:
          type: array
          items: {type: string}
          maxItems: 20
          description: What it keeps although the coordinators have an older state, as KIND/TENANT/NAME.
        credentials: {$ref: '#/components/schemas/Credentials'}
        held_count: {type: integer, description: 'Their number, including those beyond the list.'}
    Rollout:
      description: Where a change is in effect.
      type: object
      required: [zones]
      properties:
        zones: {type: array, items: {type: string}, description: The zones that have confirmed it.}
        warnings: {type: array, items: {type: string}, description: About the zones that apply it later.}
    AsyncPolicy:
      description: What follows an asynchronous call.
      type: object
      properties:
        retries: {type: integer, maximum: 20, description: Retries after a function error or timeout.}
        retry_delay_ms: {type: integer, format: int64, description: 'Doubles with each retry; default 1000.'}
        max_age_ms: {type: integer, format: int64, description: Age after which no attempt starts; default none.}
        on_success: {type: string, description: 'The function to call next, as NAME or NAME:QUALIFIER.'}
        on_failure: {type: string, description: The same after the last failed attempt.}
        then: {type: string, description: The function to call once when a call and all calls below it have succeeded.}
    ConcurrencyLimit:
      description: A function's concurrency limit.
      type: object
      required: [zones]
      properties:
        max_running: {type: integer, description: The limit in each zone. Absent if there is none.}
        total: {type: integer, description: Its sum over `zones`.}
        zones: {type: array, items: {type: string}, description: Where the newest or a published version may run.}
        silent_zones:
          type: array
          items: {type: string}
          description: Those that did not reply, and `coordinator` if the other zones are not known.
        usage: {type: array, items: {$ref: '#/components/schemas/LimitUsage'}}
    LimitUsage:
      description: The state of a concurrency limit in one zone.
      type: object
      properties:
        zone: {type: string}
        function: {type: string, description: As TENANT/NAME.}
        max_running: {type: integer}
        running: {type: integer}
        waiting: {type: integer, description: 'Calls that wait because of the limit, also asynchronous ones.'}
        throttled: {type: integer, format: int64, description: Synchronous calls that this leader has rejected.}
    LimitWait:
      description: Present if the call found its function or its tenant at a concurrency limit.
      type: object
      properties:
        reached: {type: boolean}
        max_running: {type: integer}
        of_tenant: {type: boolean, description: 'It is the limit of the tenant, and not that of the function.'}
        waited_ms: {type: number}
        rejected: {type: boolean}
    Deployed:
      description: The outcome of a deployment.
      type: object
      required: [name, version]
      properties:
        name: {type: string}
        version: {type: integer, format: int64}
        checked:
          type: boolean
          description: >-
            With `check=true`: whether the version started. If false, no node could test it, and `warnings`
            says why.
        warnings: {type: array, items: {type: string}, description: 'For example, `sites` names an unknown zone.'}
    AsyncPolicySet:
      allOf:
        - $ref: '#/components/schemas/AsyncPolicy'
        - type: object
          properties:
            warnings: {type: array, items: {type: string}, description: What keeps the policy from working.}
    DeadLetter:
      type: object
      required: [id, function, zone, failed_ms, attempts, code, reason, payload_bytes]
      properties:
        id: {type: string, description: ID of the failed call.}
        function: {type: string}
        qualifier: {type: string, description: The version or alias that was called.}
        zone: {type: string, description: The zone that had queued the call.}
        failed_ms: {type: integer, description: Unix time.}
        attempts: {type: integer, description: 0 if the call never started.}
        code: {type: string, description: An error code.}
        reason: {type: string}
        response: {type: string, description: The first 4 KiB of what the function returned last.}
        payload_bytes: {type: integer}
        inputs: {type: array, items: {type: string}, description: Keys of input objects.}
        groups: {type: array, items: {type: string}, description: 'Its groups, outermost first.'}
        after: {type: string, description: The group of which it is the final call.}
    GroupStatus:
      type: object
      required: [id, zone, pending, failed, lost, canceled]
      properties:
        id: {type: string}
        zone: {type: string}
        pending: {type: integer, description: 'Unfinished calls, including root, final call and inner groups.'}
        failed: {type: integer, description: 'Calls that have become dead letters, and have not succeeded since.'}
        lost: {type: boolean, description: 'A call was canceled, or has failed without a dead letter.'}
        canceled: {type: boolean, description: The whole group was canceled.}
        then: {type: string, description: 'ID of the final call, while that is queued or has a result.'}
    QueuePage:
      type: object
      required: [calls, total, canceling]
      properties:
        calls: {type: array, items: {$ref: '#/components/schemas/QueuedCall'}}
        next: {type: string, description: The value of `after` for the next page. Absent on the last one.}
        total: {type: integer, description: Matching calls in all pages.}
        canceling: {type: integer, description: Those of them that a bulk cancellation has yet to remove.}
        incomplete: {type: boolean, description: 'A new leader is still reading the queue, so calls may be missing.'}
    QueuedCall:
      type: object
      required: [id, function, state, accepted_ms, retries]
      properties:
        id: {type: string}
        function: {type: string}
        state: {type: string, enum: [waiting, delayed, held, running, finishing, canceling]}
        group: {type: string, description: Its innermost group.}
        accepted_ms: {type: integer, format: int64, description: Unix time.}
        retries: {type: integer, description: Attempts that the function has failed.}
        due_ms: {type: integer, format: int64, description: Unix time at which the backoff of a delayed call ends.}
    DeadLetterPage:
      type: object
      required: [dead_letters]
      properties:
        dead_letters: {type: array, items: {$ref: '#/components/schemas/DeadLetter'}}
        total: {type: integer, description: 'With `total=true`, the letters of all pages. Absent if 0.'}
        next: {type: string, description: The value of `after` for the next page. Absent on the last one.}
    Alias:
      description: A name for one published version, or a traffic split between two.
      type: object
      properties:
        name: {type: string, description: Taken from the path.}
        version: {type: integer, format: int64, description: '0 or absent: always the newest version.'}
        other: {type: integer, format: int64, description: The second version.}
        other_permille: {type: integer, description: How many of 1000 calls run `other`.}
        description: {type: string}
        sticky: {type: boolean, description: Calls with one affinity key run the same version.}
    RolloutPlan:
      description: In a deployment, this gives the version only to the zones of the first wave.
      type: object
      properties:
        waves:
          type: array
          items:
            type: object
            properties:
              name: {type: string}
              zones: {type: array, items: {type: string}, description: 'Absent in the last wave, which has the rest.'}
        bake_ms: {type: integer, format: int64, description: How long a client should watch each wave.}
        ignored: {type: array, items: {type: string}, description: Zones that a client should not judge.}
        app: {type: string, description: The application whose rollouts move together.}
    RolloutStatus:
      description: A rollout in progress.
      type: object
      properties:
        function: {type: string}
        candidate: {type: integer, format: int64, description: The new version.}
        wave: {type: integer, description: 'The current wave, from 1.'}
        since_ms: {type: integer, format: int64, description: Unix time at which that wave began.}
        plan: {$ref: '#/components/schemas/RolloutPlan'}
    RolloutStep:
      description: A change of a rollout.
      type: object
      required: [action, candidate]
      properties:
        action: {type: string, enum: [widen, finish, abort]}
        candidate: {type: integer, format: int64}
        wave: {type: integer, description: The wave that `widen` begins.}
        reason: {type: string, description: For the audit log.}
    FunctionZones:
      description: Which version of a function runs where.
      type: object
      properties:
        version: {type: integer, format: int64, description: The current version.}
        revision: {type: integer, format: int64}
        rollout: {$ref: '#/components/schemas/RolloutStatus'}
        unix_ms: {type: integer, format: int64, description: The coordinator's clock.}
        last_rollout:
          description: How the last rollout has ended, as far as the audit log tells.
          type: object
          properties:
            candidate: {type: integer, format: int64}
            aborted: {type: boolean}
            unix_ms: {type: integer, format: int64}
            detail: {type: string}
        zones:
          type: array
          items:
            type: object
            properties:
              zone: {type: string}
              place: {type: string}
              edge: {type: boolean}
              online: {type: boolean}
              wanted: {type: integer, format: int64, description: The version that the zone should have.}
              version: {type: integer, format: int64, description: 'The one that it has, or 0 if that is unknown.'}
              runs:
                type: array
                items:
                  type: object
                  properties:
                    version: {type: integer, format: int64}
                    calls: {type: integer, format: int64}
                    errors: {type: integer, format: int64}
                    given_up: {type: integer, format: int64, description: Further calls whose callers left.}
                    recent: {type: integer, format: int64, description: A bit for each error in the last 32 calls.}
                    timed: {type: integer, format: int64, description: Successful warm calls.}
                    log_ms: {type: number, description: Mean logarithm of their run times.}
                    log_variance: {type: number}
    ScheduleSettings:
      description: When to call which function.
      type: object
      required: [cron, function]
      properties:
        cron: {type: string, description: 'Five fields, `@hourly` and the like, or `@every 30s`.'}
        time_zone: {type: string, description: 'An IANA name. Default: UTC.'}
        function: {type: string, description: '`NAME`, `NAME:VERSION` or `NAME:ALIAS`.'}
        payload: {type: string, description: 'Up to 16 KiB. Default: an EventBridge scheduled event.'}
        zone:
          type: string
          description: "The zone whose leader fires it. Default: unchanged, the function's only zone, or the gateway's."
        repeat_ticks: {type: boolean, description: Run ticks again if the clock goes back.}
        overlap: {type: boolean, description: Start a run even if the previous one has not completed.}
        since_ms:
          type: integer
          format: int64
          description: Only later ticks fire. It is set on resume, and when `cron`, `time_zone` or `zone` changes.
        paused: {type: boolean, description: No tick fires. PUT ignores it unless the schedule is new.}
        path: {type: string, description: 'Makes each call an HTTP request, with `payload` as its body.'}
        method: {type: string, enum: [GET, HEAD, POST, PUT, PATCH, DELETE], description: 'For `path`. Default: POST.'}
        app: {type: string, description: The application of `rubato apply` that owns it.}
    Schedule:
      description: A schedule's settings and state.
      allOf:
        - $ref: '#/components/schemas/ScheduleSettings'
        - type: object
          required: [name, next, missed, overlapped]
          properties:
            name: {type: string}
            next: {type: array, items: {type: string, format: date-time}, description: The next three ticks.}
            last: {$ref: '#/components/schemas/ScheduleRun'}
            running: {$ref: '#/components/schemas/ScheduleRun'}
            missed: {type: integer, format: int64, description: Ticks skipped after a long outage.}
            overlapped: {type: integer, format: int64, description: Ticks skipped during the previous run.}
            zones:
              type: object
              additionalProperties: {type: string}
              description: The state in each zone of a pattern.
            notes: {type: array, items: {type: string}, description: The zones of a pattern that are not ok.}
            failed_last_day: {type: integer, format: int64, description: Failed runs in this hour and the 24 before it.}
            recent:
              type: array
              items: {$ref: '#/components/schemas/ScheduleRun'}
              description: Pending runs and the last 20 results, newest first. Absent in the list of schedules.
            problem: {type: string, description: Why ticks do not run now.}
            state_error: {type: string, description: Why the runs and counts are unknown.}
            warnings: {type: array, items: {type: string}, description: Only in the response to a change.}
    ScheduleRun:
      description: The asynchronous call of a tick, or without `id` a series of skipped ticks.
      type: object
      required: [tick]
      properties:
        id: {type: string}
        tick: {type: string, format: date-time}
        result:
          type: string
          description: '`ok`, an error code, `unknown`, `missed` or `overlapped`. Absent until the call has completed.'
        skipped: {type: integer, format: int64, description: 'The number of skipped ticks, from `tick` on.'}
        manual: {type: boolean, description: The run was requested.}
        message: {type: string}
    Broker:
      description: A broker that an operator has named in a zone.
      type: object
      required: [name, zone, kind]
      properties:
        name: {type: string}
        zone: {type: string}
        kind: {type: string, enum: [mqtt, kafka, nats]}
        topic_prefixes: {type: array, items: {type: string}, description: Topics must begin with one of these.}
        needs_secret: {type: boolean, description: A source must have `secret`.}
    SourceSettings:
      description: Which messages to deliver to which function.
      type: object
      required: [broker, topics, function]
      properties:
        broker: {type: string, description: It cannot change.}
        topics:
          type: array
          items: {type: string}
          description: 1 to 32 MQTT topic filters, Kafka topics, or subjects of one JetStream stream.
        function: {type: string, description: '`NAME`, `NAME:VERSION` or `NAME:ALIAS`.'}
        zone:
          type: string
          description: >-
            The zone whose leader consumes, or `*` for all that have the broker and may run the function. It cannot
            change. Default: the gateway's zone if it has the broker, or else the first that has it.
        order: {type: string, enum: [key, partition, none], description: 'Default: `key`.'}
        start: {type: string, enum: [latest, earliest], description: 'Where a new source starts. Default: `latest`.'}
        batch_size: {type: integer, description: 'The most messages in one call, up to 10,000. Default: 100.'}
        retry_for: {type: string, description: 'How long a failing message is retried, or `forever`. Default: `8s`.'}
        secret: {type: string, description: "A secret with `USER:PASSWORD`. Default: the operator's credentials."}
        paused: {type: boolean, description: Messages wait. PUT ignores it unless the source is new.}
        app: {type: string, description: The application of `rubato apply` that owns it.}
        id: {type: string, description: Part of the names of its consumer group and its clients. PUT ignores it.}
    Source:
      description: A source's settings and state.
      allOf:
        - $ref: '#/components/schemas/SourceSettings'
        - type: object
          required: [name, zones]
          properties:
            name: {type: string}
            zones:
              type: array
              items: {$ref: '#/components/schemas/SourceStatus'}
              description: The zones that consume it, and those that may but do not reply. There is at least one item.
            warnings: {type: array, items: {type: string}, description: Only in the response to a change.}
    SourceStatus:
      description: A source's state in one zone. Counts start at 0 under each leader.
      type: object
      required: [tenant, name, zone, state, lag, rate_per_second, delivered, failed_calls, dead_letters, failing_keys]
      properties:
        tenant: {type: string}
        name: {type: string}
        zone: {type: string, description: 'With the state `unknown`, `*` stands for zones that cannot be named.'}
        state: {type: string, enum: [starting, running, paused, suspended, disconnected, backoff, blocked, unknown]}
        problem: {type: string, description: 'Why messages are not delivered or may be lost, or the state is unknown.'}
        lag: {type: integer, format: int64, description: 'Messages that wait or are in progress, or -1 if unknown.'}
        rate_per_second: {type: number, description: 'Delivered messages, over the last 10 seconds.'}
        delivered: {type: integer, format: int64, description: Messages that the function has handled.}
        failed_calls: {type: integer, format: int64, description: Calls that failed wholly or in part.}
        dead_letters: {type: integer, format: int64}
        failing_keys: {type: integer, description: Keys that wait for the retry of a message.}
        last_error: {type: string, description: 'The latest error of the function, the zone or the broker.'}
        last_error_ms: {type: integer, format: int64, description: Its Unix time.}
        last_loss: {type: string, description: The latest known loss of messages at the broker.}
        last_loss_ms: {type: integer, format: int64, description: When it was noticed.}
        last_certain_loss_ms: {type: integer, format: int64, description: When a certain loss was last noticed.}
        retry_for: {type: string, description: The setting as the zone has it.}
        spool_bytes: {type: integer, format: int64, description: The size of the spooled MQTT messages.}
        spool_full: {type: boolean, description: 'The broker has to queue further messages, and may drop them.'}
    Skipped:
      description: The result of skipping a source's failing messages.
      type: object
      required: [skipped]
      properties:
        skipped: {type: integer, description: The number of messages.}
        warnings: {type: array, items: {type: string}, description: The zones that have not replied.}
    Secret:
      description: A secret. No response has its value.
      type: object
      required: [name, modified_ms, key_id, used_by]
      properties:
        name: {type: string}
        modified_ms: {type: integer, format: int64, description: Unix time at which the value was stored.}
        key_id: {type: string, description: Fingerprint of the key that encrypts it.}
        used_by:
          type: array
          items: {type: string}
          description: >-
            Functions whose newest version uses it, older published versions as `NAME:VERSION`, and sources as
            `source/NAME`.
        warnings:
          type: array
          items: {type: string}
          description: After a change, the zones that lack the key or have not confirmed it.
    AuditPage:
      description: A page of the audit log.
      type: object
      required: [records]
      properties:
        records: {type: array, items: {$ref: '#/components/schemas/AuditRecord'}}
        next: {type: string, description: The `before` of the next page. The last page has none.}
        'off': {type: string, deprecated: true, description: Never sent.}
    AuditRecord:
      description: A change. Its time and its revision identify it.
      type: object
      required: [unix_ms, revision, author, verified, tenant, action, name, detail]
      properties:
        unix_ms: {type: integer, format: int64}
        revision: {type: integer, format: int64}
        author: {type: string, description: The request's credential; empty if it is unknown.}
        verified: {type: boolean, description: Whether the change was signed with the hub key.}
        tenant: {type: string, description: Empty for what belongs to the cluster.}
        action: {type: string, description: 'A noun and a verb, such as `function.deploy`.'}
        name: {type: string}
        version: {type: integer, format: int64, description: The function's version that the change made or names.}
        detail: {type: string, description: Text for people. Its wording can change.}
        former: {type: boolean, description: The record is of a deleted tenant whose name was used again.}
    Role:
      description: Each role up to `operator` includes those before it. `monitor` only reads metrics and health.
      type: string
      enum: [call, read, deploy, operator, monitor]
    TokenSettings:
      description: A new token.
      type: object
      required: [name, tenant, role]
      properties:
        name: {type: string, description: Like a function name. It need not be unique.}
        tenant: {type: string}
        role: {$ref: '#/components/schemas/Role'}
        lifetime_ms: {type: integer, format: int64, description: 'Time until it expires; default: never.'}
        aws: {type: boolean, description: Also issue an access key and a secret key.}
    Token:
      description: A token of the catalog. Times are Unix times.
      type: object
      required: [id, name, tenant, role, state, created_ms, revision]
      properties:
        id: {type: string}
        name: {type: string}
        tenant: {type: string}
        role: {$ref: '#/components/schemas/Role'}
        state: {type: string, enum: [active, expired, revoked]}
        created_ms: {type: integer, format: int64}
        expires_ms: {type: integer, format: int64}
        revoked_ms: {type: integer, format: int64}
        access_key: {type: string, description: For AWS clients. It is not secret.}
        revision: {type: integer, format: int64, description: The catalog's revision of its last change.}
        token: {type: string, description: 'The bearer token, only when it is created.'}
        secret_key: {type: string, description: 'The secret of `access_key`, only when it is created.'}
        warnings: {type: array, items: {type: string}}
    TokenPage:
      description: A page of tokens.
      type: object
      required: [tokens]
      properties:
        tokens: {type: array, items: {$ref: '#/components/schemas/Token'}}
        next: {type: string, description: Pass it as `after`. The last page has none.}
    ClaimRule:
      description: Gives a tenant and a role to the ID tokens that have all its claims.
      type: object
      required: [claims, tenant, role]
      properties:
        claims:
          type: object
          additionalProperties: {type: string}
          description: >-
            One `*` in a value stands for any text. A claim that is a list must contain the value. Dots
            in a name lead into objects.
        tenant: {type: string}
        role: {$ref: '#/components/schemas/Role'}
        disabled: {type: boolean, description: 'Its tenant was deleted, so it rejects the tokens that match it.'}
    IssuerSettings:
      description: An OpenID Connect provider. At most 16 KiB.
      type: object
      required: [url, audience, rules]
      properties:
        url: {type: string, description: 'The claim `iss`. It needs `https`, except on loopback.'}
        audience: {type: string, description: The claim `aud`.}
        rules:
          type: array
          description: The first rule whose claims a token all has gives it its tenant and role.
          items: {$ref: '#/components/schemas/ClaimRule'}
    Site:
      type: object
      required: [account, zones]
      properties:
        account: {type: string, description: Public key of its link's NATS account. It cannot change.}
        zones: {type: array, items: {type: string}}
        tenants: {type: array, items: {type: string}}
        former:
          type: array
          description: Tenants that were removed. Ignored in requests.
          items: {type: object, properties: {name: {type: string}, removed_ms: {type: integer, format: int64}}}
    Revocation:
      type: object
      properties:
        keys: {type: array, items: {type: string}, description: "Public keys of users, or a site's account."}
        before_ms: {type: integer, format: int64, description: Revokes all users that were issued earlier.}
        machine: {type: string}
        site: {type: string}
        zones: {type: array, items: {type: string}, description: Deletions and usage reports skip them.}
    Machine:
      type: object
      required: [name]
      properties:
        name: {type: string}
        zone: {type: string, description: Absent for a coordinator.}
        credentials: {$ref: '#/components/schemas/Credentials'}
    Credentials:
      type: object
      properties:
        issued_ms: {type: integer, format: int64, description: When the NATS user in its file was issued.}
        enforced: {type: integer, format: int64, description: Revision of its NATS server's last revocation.}
    Issuer:
      description: A stored issuer.
      type: object
      required: [name, url, audience, rules, revision]
      properties:
        name: {type: string}
        url: {type: string, description: 'The claim `iss`. It needs `https`, except on loopback.'}
        audience: {type: string, description: The claim `aud`.}
        rules:
          type: array
          description: The first rule whose claims a token all has gives it its tenant and role.
          items: {$ref: '#/components/schemas/ClaimRule'}
        revision: {type: integer, format: int64, description: The catalog's revision of its last change.}
        warnings: {type: array, items: {type: string}, description: 'After a change, why its tokens may not work.'}
    Artifact:
      description: A stored artifact.
      type: object
      required: [artifact, bytes]
      properties:
        artifact: {type: string, description: SHA-256.}
        bytes: {type: integer, format: int64}
    Object:
      description: An input object.
      type: object
      required: [key, bytes, digest]
      properties:
        key: {type: string}
        bytes: {type: integer, format: int64}
        digest: {type: string, description: SHA-256.}
    ObjectPage:
      description: A page of objects.
      type: object
      required: [objects]
      properties:
        objects: {type: array, items: {$ref: '#/components/schemas/Object'}}
        next: {type: string, description: The next `after`. Absent on the last page.}
    LogLine:
      description: Output of a function.
      type: object
      required: [id, node, unix_ms, text]
      properties:
        id: {type: string, description: The call. Empty for output outside of calls.}
        node: {type: string}
        unix_ms: {type: integer, format: int64}
        text: {type: string}
        function: {type: string}
        zone: {type: string}
        seq: {type: integer, description: Distinguishes entries outside of calls with the same time.}
        cut_bytes:
          type: integer
          description: Bytes dropped from the beginning. The first line of `text` replaces them.
        running: {type: boolean, description: The call has not completed.}
    LogPage:
      type: object
      required: [lines, truncated, missing]
      properties:
        lines: {type: array, items: {$ref: '#/components/schemas/LogLine'}, description: Newest last.}
        truncated: {type: boolean, description: Older entries match too.}
        missing:
          type: array
          items: {type: string}
          description: >-
            What did not reply: `ZONE`, `ZONE/NODE`, and `coordinator` if the other zones are not
            known.
        outdated: {type: array, items: {type: string}, deprecated: true, description: Always empty.}
    FunctionUse:
      description: Measured resource usage of the newest version. 0 means unknown.
      type: object
      required: [calls, held_mb, peak_mb, core_permille]
      properties:
        calls: {type: integer, description: Calls measured.}
        held_mb: {type: integer, description: Memory of an idle sandbox.}
        peak_mb: {type: integer, description: Peak memory of a sandbox.}
        core_permille: {type: integer, description: 'CPU per call, in thousandths of a core.'}
        s3: {$ref: '#/components/schemas/S3Use'}
        starts: {$ref: '#/components/schemas/Starts'}
        advised_mb: {type: integer, description: A lower `memory_mb` that would suffice.}
        silent_zones: {type: array, items: {type: string}, description: Zones or `coordinator` that did not reply.}
    Starts:
      description: Cold starts of all versions by cause, under the current leaders, and the forecast.
      type: object
      required: [first, busy, elsewhere, evicted, closed, avoided, next_chance]
      properties:
        first: {type: integer, description: The version had no sandbox yet.}
        busy: {type: integer, description: All sandboxes were busy.}
        elsewhere: {type: integer, description: Idle sandboxes were on full or worse nodes.}
        evicted: {type: integer, description: The last sandbox had been evicted for memory.}
        closed: {type: integer, description: 'The last sandbox had expired, crashed or been lost.'}
        avoided: {type: integer, description: Calls whose sandbox was started ahead of them.}
        next_chance: {type: number, description: Probability of a call in the next minute.}
        paused: {type: boolean, description: 'Prewarming is paused, because the last sandboxes were not used.'}
    FunctionRoutes:
      description: The routes of a function, most called first.
      type: object
      properties:
        routes: {type: array, items: {$ref: '#/components/schemas/Route'}}
        other_calls: {type: integer, format: int64, description: Calls to routes that are not listed.}
        routes_off: {type: string, description: Why the gateway derives no sketches.}
        silent_zones:
          type: array
          items: {type: string}
          description: Zones or `coordinator` that did not reply.
    Route:
      description: A route. Its times are absent until a call has completed.
      type: object
      required: [route, calls]
      properties:
        route: {type: string, description: 'Method and path template, like `GET /users/*`.'}
        calls: {type: integer, format: int64}
        run_ms: {type: number, description: 'Predicted run time in a warm sandbox; with affinity keys, after a hit.'}
        key_miss_ms: {type: number, description: The same after an affinity miss.}
    CallStats:
      description: >-
        Counts completed calls, and each attempt of asynchronous ones. Latency is the gateway's time
        until the response begins; for an asynchronous call, its execution time. Percentiles omit
        rejected and canceled calls, are accurate to 5 %, and are 0 without calls.
      type: object
      required: [calls, per_second, failed, rejected, cold, late, p50_ms, p99_ms]
      properties:
        calls: {type: integer}
        per_second: {type: number}
        failed: {type: integer, description: Includes HTTP responses with a status of 500 or more.}
        rejected: {type: integer}
        cold: {type: integer, description: Calls that started a sandbox.}
        late: {type: integer, description: Calls that missed their deadline.}
        http_2xx: {type: integer, description: Responses of functions with a status from 200 to 299.}
        http_3xx: {type: integer, description: Responses of functions with a status from 300 to 399.}
        http_4xx: {type: integer, description: Responses of functions with a status from 400 to 499.}
        http_5xx: {type: integer, description: Responses of functions with a status from 500 to 599.}
        p50_ms: {type: number}
        p99_ms: {type: number}
    Coverage:
      type: object
      required: [missing]
      properties:
        missing:
          type: array
          items: {type: string}
          description: Zones that did not reply, and `coordinator` if the other zones are not known.
        outdated: {type: array, items: {type: string}, deprecated: true, description: Always empty.}
    Activity:
      allOf:
        - $ref: '#/components/schemas/Coverage'
        - type: object
          required: [since_ms, now_ms, total, minutes, functions, zones]
          properties:
            since_ms: {type: integer, description: 'Start of the range, or of the data if that is later.'}
            now_ms: {type: integer}
            total: {$ref: '#/components/schemas/CallStats'}
            minutes:
              type: array
              description: Every minute, oldest first.
              items:
                allOf:
                  - $ref: '#/components/schemas/CallStats'
                  - {type: object, required: [unix_ms], properties: {unix_ms: {type: integer}}}
            functions:
              type: array
              description: '`TENANT/NAME`, or `""` for requests that name no deployed function.'
              items:
                allOf:
                  - $ref: '#/components/schemas/CallStats'
                  - {type: object, required: [function], properties: {function: {type: string}}}
            versions:
              type: array
              items: {$ref: '#/components/schemas/VersionStats'}
              description: >-
                Only with the parameter `function`. Omits calls that reached no node, and those
                beyond 16 versions in a minute.
            zones:
              type: array
              description: By the zone whose gateway received the call.
              items:
                allOf:
                  - $ref: '#/components/schemas/CallStats'
                  - type: object
                    required: [zone, since_ms]
                    properties: {zone: {type: string}, since_ms: {type: integer}}
    VersionStats:
      type: object
      required: [version, calls, errors]
      properties:
        version: {type: integer, format: int64}
        calls: {type: integer}
        errors: {type: integer, description: Failed and rejected calls.}
    CallList:
      allOf:
        - $ref: '#/components/schemas/Coverage'
        - type: object
          required: [calls, more, since_ms, failures_since_ms]
          properties:
            calls: {type: array, items: {$ref: '#/components/schemas/CallSummary'}}
            more: {type: integer, description: Further calls that match.}
            since_ms: {type: integer, description: All calls from this time on are known.}
            failures_since_ms: {type: integer, description: The same for failed and rejected calls.}
    CallSummary:
      type: object
      required: [id, tenant, function, unix_ms, duration_ms, status, zone]
      properties:
        id: {type: string}
        tenant: {type: string, description: The caller's.}
        function: {type: string, description: '`TENANT/NAME`, or `""` if the request names no deployed function.'}
        model: {type: string}
        version: {type: integer, format: int64, description: Absent unless it has completed on a node.}
        parent: {$ref: '#/components/schemas/Parent'}
        unix_ms: {type: integer, description: 'When it completed, or else when it arrived.'}
        duration_ms: {type: number}
        status: {type: string, enum: [waiting, running, succeeded, failed, rejected, canceled]}
        code: {type: string, description: As in errors.}
        http_status: {type: integer, description: Of the function's response.}
        message: {type: string}
        error: {type: string, description: The function's own message. Only its tenant sees it.}
        route: {type: string, description: Method and path template. Only its tenant sees it.}
        zone: {type: string}
        node: {type: string}
        cold: {type: boolean}
        late: {type: boolean}
        async: {type: boolean}
        retried: {type: boolean, description: Another attempt follows.}
        attempt: {type: integer, description: 'Counted from 1, if the call has several attempts.'}
        first_id: {type: string, description: 'ID of attempt 1, which the caller has received.'}
        next_id: {type: string, description: ID of the attempt that follows.}
        dead_letter: {type: string, description: 'ID of its dead letter, if this gateway can resend it.'}
    Parent:
      description: The caller of a nested call.
      type: object
      required: [function]
      properties:
        function: {type: string, description: Its name. The tenant is that of the nested call.}
        id: {type: string, description: 'The call that it was working on, if its node can tell.'}
    SandboxList:
      type: object
      required: [sandboxes, truncated, missing]
      properties:
        sandboxes: {type: array, items: {$ref: '#/components/schemas/Sandbox'}}
        truncated: {type: boolean, description: A limit has left some out.}
        missing:
          type: array
          items: {type: string}
          description: >-
            Each `ZONE` or `ZONE/NODE` that did not reply, and `coordinator` if the
            other zones are not known.
    Sandbox:
      type: object
      required: [zone, node, version, state, running, age_ms, idle_ms]
      properties:
        zone: {type: string}
        node: {type: string}
        version: {type: integer, format: int64}
        state: {type: string, enum: [starting, busy, idle, draining]}
        running: {type: integer, description: Calls in progress.}
        age_ms: {type: integer, format: int64, description: Time since its start began.}
        idle_ms: {type: integer, format: int64, description: 0 unless it is idle.}
    Hour:
      description: Per-minute statistics of a function in one zone.
      type: object
      required: [zone, since, minutes]
      properties:
        zone: {type: string}
        since: {type: string, format: date-time, description: 'When the leader began collecting, as leader or standby.'}
        minutes:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/Minute'}
          description: Minutes with calls, newest last.
    Minute:
      description: Times cover fetching data, starting the sandbox and running.
      type: object
      required: [at, calls, cold, failed, mean_ms, p50_ms, p99_ms]
      properties:
        at: {type: string, format: date-time}
        calls: {type: integer}
        cold: {type: integer, description: Calls that started a sandbox.}
        failed: {type: integer}
        mean_ms: {type: number}
        p50_ms: {type: number}
        p99_ms: {type: number}
        predicted_ms: {type: number, description: Mean of the predictions.}
    Timeline:
      description: Completed calls in order of completion, then running and waiting calls.
      type: object
      required: [ring, now, next, lost, zone, more, calls]
      properties:
        ring:
          type: string
          description: The sequence that `next` counts in. It changes with the leader; then restart from 0.
        now: {type: string, format: date-time, description: The leader's clock.}
        next: {type: integer, format: int64, description: The next `since`.}
        lost:
          type: integer
          format: int64
          description: Completed calls, of any tenant, that were overwritten before this request.
        zone: {type: string}
        more: {type: integer, description: Calls that did not fit into the response.}
        calls: {type: [array, 'null'], items: {$ref: '#/components/schemas/TimelineCall'}}
    TimelineCall:
      description: A call on the timeline. A forwarded call appears in both zones.
      type: object
      required: [id, function, version, state, arrived, delayed, fetch_ms, init_ms, run_ms, late, async]
      properties:
        id: {type: string}
        function: {type: string, description: '`TENANT/NAME`.'}
        model: {type: string, description: The model that the function stands for.}
        version: {type: integer, format: int64}
        state: {type: string, enum: [waiting, running, ended]}
        arrived: {type: string, format: date-time}
        started: {type: string, format: date-time, description: 'When it got a slot, or was forwarded.'}
        ended: {type: string, format: date-time}
        node: {type: string, description: 'Where it runs, or the node that it waits for.'}
        start:
          type: string
          enum: [warm, prepared, cold]
          description: While the call runs, the expected start type.
        delayed: {type: boolean, description: It waited for a better node.}
        express: {type: boolean, description: It ran beside longer calls.}
        forwarded: {type: string, description: The zone that it was forwarded to.}
        from: {type: string, description: The zone that it came from.}
        fetch_ms: {type: number}
        init_ms: {type: number}
        run_ms: {type: number}
        code: {type: string, description: '`ok` or an error code.'}
        message:
          type: string
          description: 'The first 200 bytes of the error. Functions control it: never render it as HTML.'
        http_status: {type: integer, description: Of a web server's response.}
        late: {type: boolean, description: It missed its deadline.}
        async: {type: boolean}
    CallPage:
      description: Completed calls, in order of completion.
      type: object
      required: [ring, now, next, lost, under_way, calls]
      properties:
        ring:
          type: string
          description: The sequence that `next` counts in. It changes with the leader; then restart from 0.
        now: {type: string, format: date-time, description: The leader's clock.}
        next: {type: integer, format: int64, description: The next `since`.}
        lost:
          type: integer
          format: int64
          description: Completed calls, of any tenant, that were overwritten before this request.
        under_way: {type: integer, description: Calls in progress.}
        calls: {type: [array, 'null'], items: {$ref: '#/components/schemas/Decision'}}
    DecisionPage:
      description: The latest decisions.
      type: object
      required: [next, decisions]
      properties:
        next: {type: integer, format: int64, description: The next `since`.}
        decisions: {type: [array, 'null'], items: {$ref: '#/components/schemas/Decision'}}
    Explanation:
      description: A decision with its description.
      allOf:
        - $ref: '#/components/schemas/Decision'
        - type: object
          required: [words]
          properties:
            words: {type: string, description: The text that `rubato explain` prints.}
            summary:
              type: object
              description: The short form that the dashboard shows. Gateways of 0.11.0 omit it.
              required: [headline]
              properties:
                headline: {type: string, description: 'Why the call waited, and how it ended.'}
                exclusions: {type: array, items: {type: string}, description: '`excluded_nodes` in words.'}
                phases:
                  type: array
                  description: The parts of the call's time, in order.
                  items:
                    type: object
                    required: [kind, name, ms]
                    properties:
                      kind: {type: string, description: 'wait, start, run or net.'}
                      name: {type: string}
                      ms: {type: number}
    Decision:
      description: The scheduling decision about a call. A delay is kept, although a later decision dispatched the call.
      type: object
      required:
        [id, function, version, arrived, payload_bytes, at, kind, clause, policy, mode, share, now, best, candidates,
         threshold_ms, deadline_ms, waited_ms, propensity, model_version, decisions, final, ended, code, exec_ms,
         total_ms, timing]
      properties:
        id: {type: string}
        function: {type: string, description: '`TENANT/NAME`.'}
        caller: {type: string, description: 'The calling tenant, if it is not the function''s. Only for models.'}
        parent: {$ref: '#/components/schemas/Parent'}
        backlog_ms: {type: number, description: From the acceptance of an asynchronous call to `arrived`.}
        newest_first: {type: boolean, description: 'It went before older calls, since callers were giving up.'}
        model: {type: string, description: The model that the function stands for.}
        version: {type: integer, format: int64}
        arrived: {type: string, format: date-time}
        from: {type: string, description: The zone that forwarded the call.}
        payload_bytes: {type: integer, format: int64}
        inputs: {type: array, items: {$ref: '#/components/schemas/Input'}}
        s3: {type: string, description: The function's S3 store.}
        hints:
          type: array
          items: {$ref: '#/components/schemas/Input'}
          description: S3 objects that the request names. Those with 0 bytes did not count for placement.
        budget_ms: {type: integer, format: int64, description: The caller's deadline.}
        priority: {type: integer}
        affinity: {type: string, description: Hash of the affinity key.}
        async: {type: boolean}
        sketch: {$ref: '#/components/schemas/Sketch'}
        key_rank:
          type: integer
          description: 'How recently the sandbox had served the affinity key: 1 is last, 16 is never.'
        cold_cause: {type: string, enum: [first, busy, elsewhere, evicted, closed], description: See Starts.}
        code_download:
          type: object
          description: How its node got large code. Without `source`, it came from the object store.
          required: [mb, took_ms]
          properties: {source: {type: string}, mb: {type: number}, took_ms: {type: number}}
        started_ahead: {type: string, enum: [forecast, schedule], description: Why its sandbox was prewarmed.}
        stalled_ms: {type: number, description: The part of its cold start spent waiting for a core.}
        key_saves_ms: {type: number, description: Time that the key's state saves.}
        predicted_run_ms: {type: number, description: Run time predicted from a known route or key.}
        at: {type: string, format: date-time, description: Time of the decision.}
        kind: {type: string, description: As in `X-Decision`.}
        clause: {type: string, description: The reason; http.md lists the values.}
        policy: {type: string}
        mode: {type: string}
        shadow: {$ref: '#/components/schemas/Shadow'}
        avoided_nodes: {type: array, items: {type: string}, description: Up to five nodes that its function avoids.}
        failed_on: {type: array, items: {type: string}, description: Nodes on which its earlier attempts have failed.}
        avoided_zone: {type: string, description: A zone in which its route or key fails or hangs.}
        excluded_nodes:
          type: array
          description: The nodes that the decision has looked at and could not use, counted by reason.
          items:
            type: object
            properties:
              reason:
                type: string
                description: >-
                  labels, too_small, drained, paused, disk_failed, avoided, failed_before, leaving,
                  headroom or own_callers.
              nodes: {type: integer}
              first: {type: string, description: The name of the first of these nodes.}
        any_node: {type: boolean, description: 'It could use those nodes, since it risked a rejection.'}
        guarded: {type: boolean, description: The circuit breaker had stopped delays.}
        share: {type: number, description: Fraction of calls that the policy decides; below 1 in canary mode.}
        now: {type: integer, description: 'Index of the best candidate that was free, or -1.'}
        best: {type: integer, description: 'Index of the candidate taken or waited for, or -1.'}
        candidates: {type: [array, 'null'], items: {$ref: '#/components/schemas/Candidate'}, maxItems: 12}
        threshold_ms: {type: number, description: The gain required for waiting.}
        deadline_ms: {type: number, description: 'Time left at the decision, or -1.'}
        waited_ms: {type: number}
        propensity: {type: number, description: Probability of this choice.}
        model_version: {type: integer, format: int64}
        limit: {$ref: '#/components/schemas/LimitWait'}
        copied: {$ref: '#/components/schemas/Copied'}
        forward: {$ref: '#/components/schemas/Forward'}
        home: {$ref: '#/components/schemas/Home'}
        link: {$ref: '#/components/schemas/ComparedLink'}
        freed: {$ref: '#/components/schemas/Freed'}
        decisions: {type: integer, description: Number of decisions about the call.}
        final: {type: string, description: Clause of the last decision.}
        ended: {type: boolean}
        code: {type: string, description: 'The error code, or empty.'}
        message: {type: string}
        http_status: {type: integer, description: Of a web server's response.}
        requeued: {type: boolean, description: The error is not final. The call went back to the asynchronous queue.}
        started: {type: string, format: date-time, description: 'When it got its last slot, or was forwarded.'}
        exec_ms: {type: number}
        total_ms: {type: number}
        start: {type: string, description: State of the sandbox when the call started.}
        timing: {$ref: '#/components/schemas/Timing'}
        stream: {$ref: '#/components/schemas/Stream'}
        hindsight: {$ref: '#/components/schemas/Hindsight'}
        hedge: {$ref: '#/components/schemas/Hedge'}
        express: {type: boolean, description: 'It ran beside much longer calls, which held all slots of its node.'}
    Input:
      description: An input or a hint of a call. The key is hashed.
      type: object
      required: [hash, bytes]
      properties:
        hash: {type: string}
        bytes: {type: integer, format: int64}
    Sketch:
      description: Salted hashes and rounded numbers from a request's route and arguments.
      type: object
      properties:
        route: {type: integer, format: int64, description: Hash of the method and path template.}
        words:
          type: array
          items: {type: integer, format: int64}
          description: Hashes of enum-like strings and booleans.
        names:
          type: array
          items: {type: integer}
          description: Hashes of the names of numbers, lists and long strings.
        sizes: {type: array, items: {type: integer}, description: 'Their values or lengths, on a logarithmic scale.'}
    Candidate:
      description: A node that was considered, with the parts of its cost. -1 means infinite.
      type: object
      required:
        [node, free, sandbox, missing_bytes, estimate, start_ms, link_ms, exec_ms, evict_ms, cost_ms, upper_ms,
         expected_ms, low_ms, high_ms]
      properties:
        node: {type: string}
        free: {type: boolean}
        sandbox:
          type: string
          description: 'State of the function there: `none`, `fetched`, `prepared`, `warm` or `busy`.'
        missing_bytes: {type: integer, format: int64, description: Inputs and hinted objects that the node lacks.}
        first_ms: {type: number, description: The part of `exec_ms` for a sandbox's first call.}
        lacks_key: {type: boolean, description: The sandbox lacks the state of the affinity key.}
        estimate: {type: string, description: As in `X-Estimate`.}
        start_ms: {type: number, description: Wait for a slot.}
        link_ms: {type: number, description: Round trip to the node.}
        exec_ms: {type: number, description: 'Predicted fetch, init and run.'}
        layers_ms: {type: number, description: Fetching and unpacking layers.}
        affinity_ms: {type: number, description: Gain from the affinity key; negative.}
        evict_ms: {type: number, description: Cost of the sandboxes that it would evict.}
        push_ms: {type: number, description: Cost of the objects or key state that it would displace.}
        contention_ms: {type: number, description: Time that it would add to other calls on the node or at its store.}
        tail_ms: {type: number, description: Weight of a model's run taking much longer than predicted.}
        strand_ms: {type: number, description: Cost of the slots that it would leave without memory.}
        price_ms: {type: number, description: From `price_weight`.}
        miss_ms: {type: number, description: From `miss_weight`.}
        cost_ms: {type: number, description: Sum of all parts.}
        upper_ms: {type: number, description: Upper bound of the execution time.}
        expected_ms: {type: number, description: Predicted latency.}
        low_ms: {type: number, description: Bound of the 80% prediction interval.}
        high_ms: {type: number, description: Bound of the 80% prediction interval.}
        hindsight_ms: {type: number, description: The latency as known after completion.}
        hindsight: {type: string, description: 'Its source, `measured` or `predicted`.'}
    Hindsight:
      description: >-
        Compares a completed call with its best alternative: another node, or another start type on
        the same node.
      type: object
      required: [came_ms, regret_ms]
      properties:
        came_ms: {type: number, description: Actual time since the decision.}
        cut: {type: boolean, description: 'The call timed out, so the regret is a lower bound.'}
        node: {type: string, description: Absent if there was no alternative.}
        sandbox: {type: string}
        alternative_ms: {type: number}
        low_ms: {type: number, description: Bound of the 80% prediction interval.}
        high_ms: {type: number, description: Bound of the 80% prediction interval.}
        basis: {type: string, enum: [measured, predicted]}
        regret_ms: {type: number, description: Actual minus alternative time. It includes all prediction errors.}
        saved_ms:
          type: number
          description: >-
            What the decision saved (negative: lost), by the actual wait and the predicted execution
            times. Absent if that is unknown, or if `regret_ms` contradicts it.
    Freed:
      description: The slot that a waiting call got, and why it came first.
      type: object
      required: [at, by, index, waiting, slot]
      properties:
        at: {type: string, format: date-time}
        by:
          type: string
          description: '`match`, `age`, `order`, `class turn`, `fair share`, `kept node`, `light call`, `nested call` or `probe`.'
        index:
          type: number
          description: 'The call''s rank value for that reason: its response ratio, or its age in ms.'
        waiting: {type: integer, description: Calls that were waiting.}
        slot: {$ref: '#/components/schemas/Candidate'}
    Home:
      description: The home zone of a call's function. Absent in a zone without siblings.
      type: object
      required: [zone, rate_per_s]
      properties:
        zone: {type: string}
        rate_per_s: {type: number, description: The function's rate in the zone that accepted the call.}
        stayed:
          type: string
          enum:
            [at_home, busy, affinity_key, model, stream, origin, inputs, kept_warm, new_leader, max_running, forbidden,
             full, far, failing]
          description: Why the call was not sent to its home. Absent if it was.
    Forward:
      description: Why a call was forwarded to another zone.
      type: object
      required: [zone, at, expected_ms, here_ms, mb]
      properties:
        zone: {type: string}
        at: {type: string, format: date-time}
        expected_ms: {type: number, description: Predicted latency there.}
        here_ms: {type: number, description: 'Predicted latency here, or -1.'}
        mb: {type: number, description: Data that had to move.}
        back: {type: boolean, description: The other zone rejected the call.}
        reason:
          type: string
          enum: [faster, cold, miss, warming, proven, probe, link_probe, home, move, pinned, home_zone]
          description: Absent if the call would have waited here, or no node could run it.
        speedup: {type: number, description: How many times faster that zone runs the function.}
        price_ms: {type: number, description: Additional cost there from `price_weight`.}
    ComparedLink:
      description: The other zone that was last compared with this one, whether the call went there or not.
      type: object
      required: [zone, rtt_ms, up_mbps, down_mbps, expected_ms, request_mb, response_mb]
      properties:
        zone: {type: string}
        rtt_ms: {type: number}
        up_mbps: {type: number, description: As in `LinkEstimate`.}
        down_mbps: {type: number}
        zone_speedup: {type: number}
        speedup: {type: number, description: How many times faster that zone should run the function.}
        speed_source:
          type: string
          enum: [function, zone]
          description: Whether `speedup` rests on the function's own calls, or on all of this zone's.
        expected_ms: {type: number, description: Predicted latency there.}
        request_mb: {type: number}
        response_mb: {type: number, description: Predicted.}
        budget: {$ref: '#/components/schemas/ForwardBudget'}
        over_budget: {type: boolean, description: The call did not fit into the rest of the budget.}
    Copied:
      description: The wait for data from another site.
      type: object
      required: [at, from, mb, expected_ms, took_ms]
      properties:
        at: {type: string, format: date-time}
        from: {type: string}
        mb: {type: number}
        expected_ms: {type: number}
        took_ms: {type: number}
    Shadow:
      description: What the policy would have done, if the fallback decided.
      type: object
      required: [kind, clause, cost_ms, threshold_ms]
      properties:
        kind: {type: string}
        clause: {type: string}
        node: {type: string}
        cost_ms: {type: number}
        threshold_ms: {type: number}
    Hedge:
      description: The second attempt of a hedged call.
      type: object
      required: [from, node, after_ms, bound_ms, won]
      properties:
        from: {type: string, description: Node of the first attempt.}
        node: {type: string}
        after_ms: {type: number, description: Time since the first dispatch.}
        bound_ms: {type: number, description: Predicted bound of the first attempt.}
        won: {type: boolean, description: The second attempt completed first.}
    Stream:
      description: A streamed request or response.
      type: object
      required: [state, first_byte_ms]
      properties:
        state: {type: string, enum: [open, idle, closed]}
        first_byte_ms: {type: number, description: From the start of the run to the response headers.}
        waited: {type: boolean, description: 'It became an idle connection, so its time was not learned.'}
    Node:
      description: A node. docs/guides/operations.md explains the states.
      type: object
      required:
        [name, zone, state, live, draining, quarantined, slots, offered, running, slots_taken, by_use, mem_mb,
         mem_used_mb, promised_mb, link_mbps, objects, object_bytes, seen_ms_ago, sandboxes]
      properties:
        name: {type: string}
        zone: {type: string}
        state: {type: string, enum: [live, kept, quarantined, draining, drained, lost]}
        live: {type: boolean}
        draining: {type: boolean}
        quarantined: {type: boolean}
        kept_for: {type: string, description: The large call for which the node is reserved.}
        labels: {$ref: '#/components/schemas/Labels'}
        slots: {type: integer}
        offered: {type: integer, description: Same as `slots`.}
        running: {type: integer}
        slots_taken: {type: number}
        downloads:
          type: array
          description: Large downloads of code in progress. Without `source`, they come from the object store.
          items:
            type: object
            required: [function, bytes, received_bytes]
            properties:
              function: {type: string}
              source: {type: string}
              bytes: {type: integer, format: int64}
              received_bytes: {type: integer, format: int64}
        cpu_used: {type: number, description: Share of the time in which its host's cores are busy. Missing if unknown.}
        cpu_pressure: {type: number, description: Share of the time in which tasks of its host wait for a core.}
        by_use: {type: boolean, description: Usage-based accounting is on.}
        express: {type: boolean, description: It runs short calls beside long ones that hold all slots.}
        limit_accelerator: {type: boolean, description: Functions that need an accelerator count as declared.}
        mem_mb: {type: integer}
        mem_used_mb: {type: integer}
        promised_mb: {type: integer, description: Memory that running calls declare.}
        link_mbps: {type: number}
        cores: {type: number, description: Its cores or CPU quota.}
        measured_mbps: {type: number, description: The speed of its recent downloads.}
        class: {type: string, description: Hardware class.}
        price_per_hour: {type: number}
        energy_class: {type: integer}
        objects: {type: integer, description: Cached objects.}
        object_bytes: {type: integer, format: int64}
        cache_max_bytes: {type: integer, format: int64}
        seen_ms_ago: {type: number}
        slower: {type: number, description: Slowdown relative to equal nodes; 2.7 can mean more. Only for slow nodes.}
        slow_for_ms: {type: number, description: How long the node has been slow.}
        failing: {$ref: '#/components/schemas/Failing'}
        sandboxes: {type: [array, 'null'], items: {$ref: '#/components/schemas/Sandboxes'}}
        idle_sandboxes: {type: integer, description: Only with `sandboxes=0`. Missing if there are none.}
        busy_sandboxes: {type: integer, description: Only with `sandboxes=0`. Missing if there are none.}
        server: {$ref: '#/components/schemas/ModelServer'}
        s3_stores: {type: array, items: {$ref: '#/components/schemas/S3Store'}}
        restrictions: {$ref: '#/components/schemas/Restrictions'}
        gvisor: {type: boolean, description: Its process functions run in gVisor.}
    Restrictions:
      description: What the operator of a node does not allow there. Whatever is missing is allowed.
      type: object
      properties:
        min_isolation: {type: string, description: The node rejects functions without isolation.}
        below_floor: {type: boolean, description: 'The machine has less isolation, and runs only WASM modules.'}
        fair_cpu: {type: boolean}
        sandbox_disk_mb: {type: integer}
        min_warm_percent: {type: integer}
        no_host_network: {type: boolean}
        no_wasm: {type: boolean}
        no_accelerators: {type: boolean}
        tenants: {type: array, items: {type: string}, maxItems: 256, description: The only tenants that it admits.}
        closed_ranges: {type: array, items: {type: string}, maxItems: 256, description: Denied IPv4 ranges.}
        untrusted_tenants: {type: boolean, description: The node is meant for untrusted tenants.}
    S3Store:
      description: An S3 store in a node's settings.
      type: object
      required: [name, tenants]
      properties:
        name: {type: string}
        tenants: {type: [array, 'null'], items: {type: string}, description: 'Who may use it; `*` stands for all.'}
    Failing:
      type: object
      description: The functions that fail or hang on a node, succeed on others, and therefore avoid it.
      required: [count, functions]
      properties:
        count: {type: integer}
        functions: {type: array, items: {type: string}, description: 'The first five, as TENANT/NAME.'}
    ModelServer:
      description: The attached server that a node stands for.
      type: object
      required: [url, memory_mb, parallel, models]
      properties:
        url: {type: string}
        kind: {type: string, enum: [ollama, llamacpp-router, openai], description: Missing until the server has responded.}
        down: {type: string, description: Why it cannot take calls.}
        memory_mb: {type: integer, description: Memory for all loaded models.}
        memory_basis:
          type: string
          enum: [estimated, unknown]
          description: Absent if `memory_mb` is configured. If it is unknown, `memory_mb` is the sum of all models.
        parallel: {type: integer, description: Concurrent calls of one loaded model.}
        models: {type: [array, 'null'], items: {$ref: '#/components/schemas/ServedModel'}}
        max_loaded: {type: integer, description: Most models that a router keeps loaded.}
        paths: {type: array, items: {type: string}, description: Routes that it serves besides chat and embeddings.}
        stamp: {type: string, description: Equal in two nodes only if they have the same server.}
        usage: {type: array, items: {$ref: '#/components/schemas/ModelUsage'}}
    ModelUsage:
      description: The tokens of a tenant's calls of a model, since the server's node has started.
      type: object
      required: [tenant, model, input_tokens, output_tokens]
      properties:
        tenant: {type: string, description: '`(other)` for all beyond 256 entries.'}
        model: {type: string}
        input_tokens: {type: integer, format: int64}
        output_tokens: {type: integer, format: int64}
    ServedModel:
      description: A model on one server.
      type: object
      required: [name, id, memory_mb, loaded]
      properties:
        name: {type: string, description: '`id` in lower case, without `:latest`.'}
        id: {type: string, description: 'Its name as the server lists it, or an alias.'}
        memory_mb: {type: integer, description: 'Memory when loaded: measured, or estimated until then.'}
        loaded: {type: boolean}
        tokens_per_s: {type: number, description: Recent output rate of one call.}
        parallel: {type: integer, description: Replaces the server's `parallel`.}
        context_length: {type: integer, description: Tokens that one call can have.}
        weights: {type: string, description: Identifies its file in an Ollama.}
    Labels:
      description: What a node offers.
      type: object
      properties:
        arch: {type: string}
        accelerator: {type: string}
        tags: {type: array, items: {type: string}}
        runs:
          type: array
          items: {type: string}
          description: Detected capabilities, like package formats, interpreters and isolation levels.
        models: {type: array, items: {type: string}, description: The models of an attached server.}
    Sandboxes:
      description: The sandboxes of one function version on a node.
      type: object
      required: [function, state, idle, busy, memory_mb, idle_ms]
      properties:
        function: {type: string}
        state: {type: integer, description: 'State of the artifact: 0 none, 1 fetched, 2 prepared.'}
        idle: {type: integer}
        busy: {type: integer}
        memory_mb: {type: integer, description: 'Declared, per sandbox.'}
        idle_ms: {type: integer, format: int64, description: Idle time of the oldest idle sandbox.}
        held_mb: {type: integer, description: As in FunctionUse.}
        peak_mb: {type: integer, description: As in FunctionUse.}
        core_permille: {type: integer, description: As in FunctionUse.}
    PolicyChange:
      description: Either `policy`, or `mode`. The value `default` restores the configured setting.
      type: object
      properties:
        policy: {type: string, description: A policy that `rubato policy --help` lists.}
        wait_ms: {type: integer, format: int64, minimum: 0, description: For the fixed-delay policies.}
        mode: {type: string, description: '`on`, `canary`, `canary=SHARE`, `shadow` or `off`.'}
        function: {type: string, description: 'Apply `mode` only to `NAME`, or `TENANT/NAME`.'}
    Policy:
      description: The policy settings in effect.
      type: object
      required: [zone, policy, mode, fallback]
      properties:
        zone: {type: string}
        policy: {type: string}
        wait_ms: {type: number}
        mode: {type: string}
        fallback: {type: string, description: The policy for calls that `mode` excludes.}
        function_modes:
          type: object
          additionalProperties: {type: string}
          description: Overrides, by `TENANT/NAME`.
        trial: {type: boolean, description: 'A trial is running, and `policy` is that of its current period.'}
    TrialPlan:
      type: object
      required: [policies]
      properties:
        policies:
          type: array
          minItems: 2
          maxItems: 5
          items: {type: string}
          description: Such as `rubato` or `fixed-delay=2s`. Results are relative to the first.
        duration_ms: {type: integer, format: int64, description: 'Default: 1 h. At most 7 days and 2,000 periods.'}
        period_ms: {type: integer, format: int64, description: 'Default: 30 s. At least 1 s.'}
        washout_ms: {type: integer, format: int64, description: 'Unmeasured start of each period. Default: a third.'}
        weights:
          type: object
          description: 'Of the score. Default: 1, 0.5 and 10. If one is given, omitted ones are 0.'
          properties:
            latency: {type: number}
            cost: {type: number}
            misses: {type: number}
        learn: {type: boolean, description: Give more periods to the policy that is probably the best.}
        adopt: {type: boolean, description: Make a clear winner the zone's policy.}
        start: {type: string, format: date-time, description: Set by the zone.}
    Trial:
      type: object
      required: [zone, plan, state, remaining_ms, policy, rounds, arms, periods, summary]
      properties:
        zone: {type: string}
        plan: {$ref: '#/components/schemas/TrialPlan'}
        state: {type: string, enum: [running, completed, stopped]}
        remaining_ms: {type: integer, format: int64}
        policy: {type: string, description: The policy that schedules calls now.}
        rounds: {type: integer, description: Complete rounds with calls. The results rest on them.}
        arms: {type: array, items: {$ref: '#/components/schemas/TrialArm'}}
        periods: {type: array, items: {$ref: '#/components/schemas/TrialPeriod'}}
        verdict: {type: string, enum: [winner, tie, not_enough_traffic], description: Only if it has completed.}
        winner: {type: string}
        adopting: {type: boolean, description: The winner is about to be stored as the zone's policy.}
        adopted: {type: boolean}
        summary: {type: string}
    TrialArm:
      description: The results of one policy.
      type: object
      required: [policy, periods, calls, latency_ms, slot_ms, missed_share, unserved_share, score]
      properties:
        policy: {type: string}
        dropped: {type: string, description: How it has overloaded the zone. Then its results are 0.}
        periods: {type: integer}
        calls: {type: integer, format: int64}
        latency_ms: {$ref: '#/components/schemas/TrialMetric'}
        slot_ms: {$ref: '#/components/schemas/TrialMetric'}
        missed_share: {$ref: '#/components/schemas/TrialMetric'}
        unserved_share: {$ref: '#/components/schemas/TrialMetric'}
        score: {$ref: '#/components/schemas/TrialMetric'}
    TrialMetric:
      type: object
      required: [value, diff, low, high]
      properties:
        value: {type: number}
        diff: {type: number, description: From the value of the first policy that was not dropped.}
        low: {type: number, description: 'With `high`, the 95 % confidence interval of `diff`, from round 2 on.'}
        high: {type: number}
    TrialPeriod:
      type: object
      required: [start, arm, calls, latency_ms]
      properties:
        start: {type: string, format: date-time}
        arm: {type: integer, description: Index in `arms`.}
        calls: {type: integer, format: int64}
        latency_ms: {type: number}
    Zone:
      description: A zone, as its leader sees it.
      allOf:
        - $ref: '#/components/schemas/Policy'
        - type: object
          required: [tier, region, leader, epoch, leaders, guard, trust, load, used, shares, counters, settings]
          properties:
            tier: {type: string, enum: [edge, core]}
            region: {type: string}
            drained: {type: boolean}
            loop_busy: {type: number, description: Share of the last 30 s in which the leader's loop has worked.}
            leader: {type: string}
            epoch: {$ref: '#/components/schemas/Epoch'}
            leaders:
              type: [array, 'null']
              items: {$ref: '#/components/schemas/Term'}
              description: The last 20 leaders, the current one last.
            guard: {$ref: '#/components/schemas/DelayBreaker'}
            trust: {$ref: '#/components/schemas/ForestBreaker'}
            resort:
              type: object
              additionalProperties: true
              deprecated: true
              description: Constant.
            load: {$ref: '#/components/schemas/Load'}
            used: {$ref: '#/components/schemas/Used'}
            shares: {type: [array, 'null'], items: {$ref: '#/components/schemas/Share'}}
            counters: {$ref: '#/components/schemas/Counters'}
            async:
              type: integer
              format: int64
              description: Pending asynchronous calls. Absent if the queue does not reply.
            settings:
              type: object
              additionalProperties: true
              description: The current settings under `zone.scheduler`.
    Epoch:
      description: Orders the leaders of a zone.
      type: object
      required: [generation, revision]
      properties:
        generation: {type: integer, format: int64, description: Raised by an operator after restoring etcd.}
        revision: {type: integer, format: int64}
    Term:
      description: A leader's term.
      type: object
      required: [leader, epoch, since]
      properties:
        leader: {type: string}
        epoch: {$ref: '#/components/schemas/Epoch'}
        since: {type: string, format: date-time}
        felt: {$ref: '#/components/schemas/FailoverImpact'}
    FailoverImpact:
      description: >-
        Calls that arrived before a term and completed in it, except asynchronous calls, calls from
        other zones and calls that a gateway gave up. Absent for terms shorter than 15 s.
      type: object
      required: [calls, waited_ms, late, failed]
      properties:
        calls: {type: integer}
        waited_ms: {type: number, description: The longest time that one spent outside its execution.}
        late: {type: integer, description: Missed their deadline.}
        failed: {type: integer, description: Failed for a reason other than the function.}
    DelayBreaker:
      description: The circuit breaker for delays.
      type: object
      required: [stopped, calls, ratio, doubt, control]
      properties:
        stopped: {type: boolean, description: 'Calls do not wait, except for probes.'}
        since: {type: string, format: date-time}
        calls: {type: integer, description: Calls evaluated since then.}
        ratio: {type: number, description: 'Their time relative to the skipped nodes. Below 1, waiting wins.'}
        doubt: {type: number, description: The factor by which `ratio` must differ from 1 to switch.}
        control: {type: number, description: Measured over predicted time of calls that did not wait.}
    ForestBreaker:
      description: The circuit breaker for the forest.
      type: object
      required: [lost, calls, loss]
      properties:
        lost: {type: boolean, description: Averages replace the forest.}
        since: {type: string, format: date-time}
        calls: {type: integer, description: Calls evaluated since then.}
        loss:
          type: number
          description: Log error of the forest minus that of averages. Negative if the forest is better.
    Load:
      description: Slots in service, busy slots and waiting calls.
      type: object
      required: [Slots, Busy, Queued, Delayed]
      properties:
        Slots: {type: integer}
        Busy: {type: integer}
        Queued: {type: integer}
        Delayed: {type: integer}
    Used:
      description: Totals over live nodes, as in Node.
      type: object
      required: [running, mem_mb, mem_used_mb, promised_mb, slots_taken]
      properties:
        running: {type: integer}
        mem_mb: {type: integer}
        mem_used_mb: {type: integer}
        promised_mb: {type: integer}
        slots_taken: {type: number}
    Share:
      description: The fraction of a class of calls that one zone may forward to another.
      type: object
      required: [class, from, to, permille]
      properties:
        class: {type: string, description: 'A function, `inputs`, `siblings`, or `*` for all others.'}
        from: {type: string}
        to: {type: string}
        permille: {type: integer}
    Counters:
      description: The leader's event counters. For monitoring, use the Prometheus metrics.
      type: object
      required:
        [Accepted, Answered, Refused, Delayed, Queued, ForwardedOut, ForwardedIn, ForwardedHome,
         Retries, Resent, NodesLost,
         NodesIgnored, Missed, IdleDeclined, Explored, Prewarmed, Hopeless, UnknownCompletions, FencedCompletions,
         Shadowed, ShadowDelayed, ShadowElsewhere, Hedged, HedgeWins, WaitingStopped, WaitingResumed, ForestDropped,
         ForestRestored, Estimates, Clauses, PrewarmedAhead, PrewarmsUsed]
      properties:
        Accepted: {type: integer, format: int64}
        Answered: {type: integer, format: int64}
        Refused: {type: integer, format: int64}
        Delayed: {type: integer, format: int64}
        Queued: {type: integer, format: int64}
        ForwardedOut: {type: integer, format: int64}
        ForwardedIn: {type: integer, format: int64}
        ForwardedHome: {type: integer, format: int64}
        Retries: {type: integer, format: int64}
        Resent: {type: integer, format: int64}
        NodesLost: {type: integer, format: int64}
        NodesIgnored: {type: integer, format: int64}
        Missed: {type: integer, format: int64}
        IdleDeclined: {type: integer, format: int64}
        Explored: {type: integer, format: int64}
        Prewarmed: {type: integer, format: int64}
        PrewarmedAhead: {type: integer, format: int64}
        PrewarmsUsed: {type: integer, format: int64}
        Hopeless: {type: integer, format: int64}
        UnknownCompletions: {type: integer, format: int64}
        FencedCompletions: {type: integer, format: int64}
        Shadowed: {type: integer, format: int64}
        ShadowDelayed: {type: integer, format: int64}
        ShadowElsewhere: {type: integer, format: int64}
        Hedged: {type: integer, format: int64}
        HedgeWins: {type: integer, format: int64}
        Express: {type: integer, format: int64}
        WaitingStopped: {type: integer, format: int64}
        WaitingResumed: {type: integer, format: int64}
        ForestDropped: {type: integer, format: int64}
        ForestRestored: {type: integer, format: int64}
        Estimates:
          type: array
          items: {type: integer, format: int64}
          description: Dispatches by source of the prediction.
        Clauses: {type: array, items: {type: integer, format: int64}, description: Decisions by clause.}
    Model:
      description: A scheduler's run time model.
      type: object
      required: [zone, scheduler, digest, stats, trees]
      properties:
        zone: {type: string}
        scheduler: {type: string}
        digest: {type: string}
        stats: {$ref: '#/components/schemas/ModelStats'}
        trees:
          type: [object, 'null']
          additionalProperties: {type: integer}
          description: Trees in use, by zone of origin.
    ModelStats:
      description: Training statistics.
      type: object
      required:
        [Seq, Usable, Rows, Version, Grid, Regrow, Drifts, Own, Foreign, Residual, SharedAverages, Borrowed,
         MAEForest, MAEAverages, ErrorOverAverages, Guarded, DelayedCalls, ImmediateCalls, DelayedMisses,
         ImmediateMisses]
      properties:
        Seq: {type: integer, format: int64}
        Usable: {type: integer, format: int64}
        Rows: {type: integer, format: int64}
        Version: {type: integer, format: int64, description: Of the shared model in use; 0 for none.}
        Grid: {type: integer, format: int64, description: Epoch of the feature grid.}
        Regrow: {type: integer, description: Rows after which one tree is regrown.}
        Drifts: {type: integer, format: int64, description: Drifts detected.}
        Own: {type: integer, description: Number of trees of this kind.}
        Foreign: {type: integer, description: Number of trees of this kind.}
        Residual: {type: integer, description: Number of trees of this kind.}
        SharedAverages: {type: integer, description: Functions with averages in the shared model.}
        Borrowed: {type: integer, format: int64, description: Functions that started from those averages.}
        MAEForest: {type: number, description: 'Mean absolute error, in ln ms.'}
        MAEAverages: {type: number, description: 'Mean absolute error, in ln ms.'}
        ErrorOverAverages: {type: number, description: Their ratio; 0 if unknown.}
        Guarded: {type: boolean, description: The circuit breaker uses averages.}
        DelayedCalls: {type: integer, format: int64, description: Calls with a finite bound.}
        ImmediateCalls: {type: integer, format: int64, description: Calls with a finite bound.}
        DelayedMisses: {type: integer, format: int64, description: Calls that exceeded it.}
        ImmediateMisses: {type: integer, format: int64, description: Calls that exceeded it.}
    Cluster:
      description: The coordinator's view of all zones.
      type: object
      required: [leader, zones, shares, pool, merges, revision]
      properties:
        leader: {type: string, description: The leading coordinator.}
        zones: {type: [array, 'null'], items: {$ref: '#/components/schemas/ZoneStatus'}}
        unlinked:
          type: array
          items: {$ref: '#/components/schemas/ZoneStatus'}
          description: The zones of joined sites that have never reported.
        shares: {type: [array, 'null'], items: {$ref: '#/components/schemas/Share'}}
        pool: {$ref: '#/components/schemas/SharedModel'}
        site_tenants:
          type: object
          description: The tenants of each joined site.
          additionalProperties: {type: array, items: {type: string}}
        merges: {type: integer, format: int64, description: Model merges.}
        revision: {type: integer, format: int64, description: Of the catalog.}
    SharedModel:
      description: The shared model in use.
      type: object
      required: [version, digest, trees]
      properties:
        version: {type: integer, format: int64}
        digest: {type: string}
        trees: {type: [object, 'null'], additionalProperties: {type: integer}, description: By zone of origin.}
    ZoneStatus:
      description: A zone, as the coordinator sees it.
      type: object
      required: [Name, State, Heard, Stale, Age, Digest, Pending]
      properties:
        Name: {type: string}
        State: {type: string, enum: [live, silent, unheard, unlinked], description: Only `live` zones are known to serve calls.}
        Heard: {type: boolean, description: A digest has arrived.}
        Stale: {type: boolean, description: The digest is too old to use.}
        Stalled: {type: boolean, description: It has a link but has lacked changes for ten minutes.}
        Age: {type: integer, format: int64, description: 'Age of the digest, in nanoseconds.'}
        Digest: {$ref: '#/components/schemas/ZoneDigest'}
        Pending: {type: integer, description: Model updates that await a merge.}
        Silence: {type: integer, format: int64, description: Nanoseconds since its last report or the coordinator's start.}
        Cloned: {type: boolean, description: Two machines have reported as this site within a day.}
        JoinedSite: {type: string, description: Its site if that is a joined one.}
        Behind: {type: boolean, description: It lacks a change of the catalog or some code.}
        Generation: {type: integer, format: int64, description: Of a joined site's epochs. Each new disk raises it.}
    ZoneDigest:
      description: The summary that a zone's leader reports every second.
      type: object
      required: [zone, tier, region, epoch, seq, slots, busy, queued, delayed]
      properties:
        zone: {type: string}
        tier: {type: integer, description: '0 core, 1 edge.'}
        region: {type: string}
        regions: {type: array, items: {type: string}, description: 'The other regions, the nearest first.'}
        joined: {type: boolean, description: It is at a joined site.}
        health:
          type: object
          properties:
            revision: {type: integer, format: int64}
            calls: {type: integer, format: int64}
            errors: {type: integer, format: int64}
            dead_letters: {type: integer}
            problems: {type: integer}
        outages:
          type: array
          description: Up to 8 functions whose last calls in the zone have all failed or hung.
          items:
            type: object
            properties:
              function: {type: string}
              worked: {type: boolean, description: This version has succeeded there before.}
              local: {type: boolean, description: 'It has worked, and works in another zone now.'}
        home_zones: {type: boolean, description: Its leader has that setting on.}
        leader: {type: string, description: The scheduler that leads it.}
        release: {type: string, description: That of its leader.}
        input_sites: {type: array, items: {type: string}, description: Sites with inputs of recent calls.}
        drained: {type: boolean}
        site: {type: string, description: Absent for the hub.}
        site_role: {type: string, description: "`region`, or `control` for the hub of regions."}
        epoch: {$ref: '#/components/schemas/Epoch'}
        seq: {type: integer, format: int64}
        slots: {type: integer}
        busy: {type: integer}
        queued: {type: integer}
        delayed: {type: integer}
        classes: {type: array, items: {$ref: '#/components/schemas/ClassLoad'}}
        kinds: {type: array, items: {$ref: '#/components/schemas/NodeKind'}}
        policy: {type: string}
        mode: {type: string}
        guarded: {type: boolean, description: The circuit breaker has stopped delays.}
        distrusted: {type: boolean, description: Averages replace the forest.}
        trial: {type: boolean, description: A policy trial is running.}
        link: {$ref: '#/components/schemas/LinkLoad'}
        links: {type: array, items: {$ref: '#/components/schemas/LinkEstimate'}}
        forward_budget: {$ref: '#/components/schemas/ForwardBudget'}
        copying: {type: integer, description: Functions whose code is being copied to the zone's site.}
        pins: {type: array, items: {type: string}, description: Other zones that functions are pinned to.}
        speeds: {type: array, items: {$ref: '#/components/schemas/ZoneSpeed'}}
        probing: {type: boolean, description: The zone has calls long enough to measure other zones.}
    ClassLoad:
      description: The load of a function or class.
      type: object
      required: [class, rate_per_s, mean_ms]
      properties:
        class: {type: string}
        rate_per_s: {type: number}
        mean_ms: {type: number}
    NodeKind:
      description: Nodes with equal labels.
      type: object
      required: [labels, memory_mb]
      properties:
        labels: {$ref: '#/components/schemas/Labels'}
        memory_mb: {type: integer, description: Of the largest one.}
        excludes: {type: array, items: {type: string}, description: Classes of functions that they do not allow.}
    LinkLoad:
      description: Traffic between an edge site and the hub.
      type: object
      required: [in_bytes_per_s, out_bytes_per_s]
      properties:
        in_bytes_per_s: {type: number}
        out_bytes_per_s: {type: number}
    LinkEstimate:
      description: What a zone has measured of the link to another one.
      type: object
      required: [zone, rtt_ms, up_mbps, down_mbps]
      properties:
        zone: {type: string}
        rtt_ms: {type: number}
        up_mbps: {type: number, description: Speed towards that zone; 0 until a large body has measured it.}
        down_mbps: {type: number, description: Speed back from it; likewise.}
        zone_speedup:
          type: number
          description: How many times faster an edge zone expects that zone to run a new function.
    ForwardBudget:
      description: The bytes a day (UTC) for forwarding calls that the zone could run itself.
      type: object
      required: [limit_bytes, spent_bytes]
      properties:
        limit_bytes: {type: integer, format: int64}
        spent_bytes: {type: integer, format: int64}
    ZoneSpeed:
      description: The measured speed of another zone.
      type: object
      required: [zone, gain_permille]
      properties:
        zone: {type: string}
        gain_permille: {type: integer, description: 'Time saved there, for the function that saves most.'}
    ModelServers:
      description: Attached model servers, by zone and node.
      type: object
      required: [servers, more, queues, missing]
      properties:
        servers: {type: [array, 'null'], items: {$ref: '#/components/schemas/ServerState'}}
        more: {type: integer, description: Servers omitted.}
        queues: {type: [array, 'null'], items: {$ref: '#/components/schemas/ModelQueue'}}
        missing:
          type: [array, 'null']
          items: {type: string}
          description: Zones that did not reply, and `coordinator` if it did not.
    ServerState:
      description: A model server and its load.
      type: object
      required: [node, zone, state, url, memory_mb, parallel, memory_used_mb, running, tokens_per_s, models]
      properties:
        node: {type: string}
        zone: {type: string}
        state: {type: string, enum: [up, down, kept, quarantined, draining, drained, lost]}
        url: {type: string}
        kind: {type: string, enum: [ollama, llamacpp-router, openai]}
        down: {type: string, description: Why the server cannot take calls.}
        memory_mb: {type: integer}
        memory_basis: {type: string, enum: [estimated, unknown], description: As in ModelServer.}
        parallel: {type: integer, description: Calls that one model runs at once.}
        memory_used_mb: {type: integer, description: Memory of loaded and loading models.}
        running: {type: integer}
        tokens_per_s: {type: number, description: Estimated output of all running calls.}
        models: {type: [array, 'null'], items: {$ref: '#/components/schemas/ModelOnServer'}}
        usage: {type: array, items: {$ref: '#/components/schemas/ModelUsage'}}
    ModelOnServer:
      description: A model of one server.
      type: object
      required: [name, state, memory_mb, running, tokens_per_s]
      properties:
        name: {type: string}
        state: {type: string, enum: [available, loading, loaded]}
        memory_mb: {type: integer, description: 'Measured, or estimated until its first load.'}
        running: {type: integer, description: 'Calls, with those that wait for its load.'}
        tokens_per_s: {type: number, description: Recent output rate of one call; 0 if unknown.}
        parallel: {type: integer, description: Replaces the server's `parallel`.}
        context_length: {type: integer, description: Tokens that one call can have.}
        ejected_for_ms: {type: number, description: 'How much longer its calls avoid this server, after failures.'}
    UsageReport:
      description: A page of a month's usage.
      type: object
      required: [month, rows, included, missing]
      properties:
        month: {type: string}
        rows: {type: [array, 'null'], items: {$ref: '#/components/schemas/UsageRow'}}
        next: {type: string, description: The `after` of the next page. The last page has none.}
        notes: {type: array, items: {type: string}, description: What a complete report still lacks.}
        included: {type: [array, 'null'], items: {$ref: '#/components/schemas/UsagePeriod'}}
        missing:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/UsageGap'}
          description: Empty if the report is complete.
    UsageRow:
      description: The executions of a function in a zone, the stored bytes at a site, or a tenant's total.
      type: object
      required: [tenant, calls, run_seconds, gb_seconds, stored_bytes, peak_stored_bytes]
      properties:
        tenant: {type: string}
        function: {type: string, description: '`model:NAME` for a language model.'}
        zone: {type: string}
        site: {type: string}
        calls: {type: integer, description: 'Executions, including retries.'}
        run_seconds: {type: number}
        gb_seconds: {type: number, description: Run seconds times the memory setting in units of 1024 MB.}
        cpu_seconds: {type: number, description: CPU time of sandboxes in and outside of calls.}
        start_seconds: {type: number, description: Time of the starts that a call waited for.}
        start_gb_seconds: {type: number, description: The same times the memory setting.}
        warm_gb_seconds: {type: number, description: The memory that min_warm held times the time.}
        stored_bytes: {type: integer, description: The mean over the month so far.}
        peak_stored_bytes: {type: integer, description: The largest sample.}
    UsagePeriod:
      description: The time for which a report has a zone's executions, or without `zone` a site's stored bytes.
      type: object
      required: [site, since_ms, until_ms]
      properties:
        zone: {type: string}
        site: {type: string}
        since_ms: {type: integer, description: Unix time.}
        until_ms: {type: integer, description: Unix time.}
        samples: {type: integer, description: Samples of stored bytes.}
    UsageGap:
      description: Something that a report lacks.
      type: object
      required: [message]
      properties:
        zone: {type: string}
        site: {type: string}
        message: {type: string}
    ModelQueue:
      description: The calls that wait for a model in one zone.
      type: object
      required: [zone, model, waiting, longest_wait_ms]
      properties:
        zone: {type: string}
        model: {type: string}
        waiting: {type: integer}
        longest_wait_ms: {type: number}
    Account:
      description: A tenant's state and limits.
      type: object
      required: [name, state, limits, revision]
      properties:
        name: {type: string}
        state: {type: string, enum: [active, suspended, deleting, deleted]}
        since_ms: {type: integer, format: int64, description: Unix time of the last change of `state`.}
        deleted_ms: {type: integer, format: int64, description: Unix time at which the name's latest deletion began.}
        purging: {type: array, items: {type: string}, description: The zones that have not confirmed the deletion.}
        limits: {$ref: '#/components/schemas/TenantLimits'}
        revision: {type: integer, format: int64, description: The catalog's revision at its last change.}
        warnings: {type: array, items: {type: string}}
    NewAccount:
      description: A new tenant.
      type: object
      required: [name]
      properties:
        name: {type: string}
        limits: {$ref: '#/components/schemas/TenantLimits'}
    TenantLimits:
      description: A tenant's limits. Zero or an empty list is no limit.
      type: object
      properties:
        max_running: {type: integer, minimum: 0, description: Running calls in each zone.}
        calls_per_second: {type: integer, minimum: 0, description: At each gateway.}
        memory_mb: {type: integer, minimum: 0, description: Of each function.}
        functions: {type: integer, minimum: 0}
        stored_bytes: {type: integer, format: int64, minimum: 0, description: At the hub and at each site.}
        zones: {type: array, items: {type: string}, description: Where its calls may run.}
    Tenants:
      description: Tenants by usage and rejections, highest first.
      type: object
      required: [tenants, more, missing]
      properties:
        tenants: {type: [array, 'null'], items: {$ref: '#/components/schemas/Tenant'}}
        more: {type: integer, description: How many tenants follow the listed ones.}
        accounts:
          type: array
          items: {$ref: '#/components/schemas/Account'}
          description: Only with `accounts=true`.
        missing:
          type: [array, 'null']
          items: {type: string}
          description: Zones that did not reply, and `coordinator` if it did not.
    Tenant:
      description: A tenant's usage in all zones.
      type: object
      required: [tenant, functions, names, versions, settings_bytes, running, waiting, share, refused]
      properties:
        tenant: {type: string}
        functions: {type: integer}
        names: {type: integer, description: Includes deleted functions.}
        versions: {type: integer}
        settings_bytes: {type: integer}
        running: {type: integer}
        waiting: {type: integer}
        share: {type: number, description: Fraction of recent slot time.}
        refused: {type: [array, 'null'], items: {$ref: '#/components/schemas/Rejections'}}
    Rejections:
      description: Recently rejected requests with one error code.
      type: object
      required: [code, count, message]
      properties:
        tenant: {type: string}
        code: {$ref: '#/components/schemas/ErrorCode'}
        count: {type: integer}
        message: {type: string, description: The latest one.}
    HealthReport:
      description: One gateway's facts about the cluster.
      type: object
      required:
        [zone, scheduler, leader, unix_ms, checkup, candidates, nodes, etcd, streams, nats_embedded, coordinators,
         zones]
      properties:
        site: {type: string, description: Absent for the hub.}
        joined: {type: boolean, description: It is at a joined site.}
        site_role: {type: string, description: "`region`, or `control` for the hub of regions."}
        zone: {type: string}
        scheduler: {type: string}
        leader: {type: string, description: Empty if the zone has none.}
        unix_ms: {type: integer, format: int64, description: The scheduler's clock.}
        checkup: {$ref: '#/components/schemas/HealthCheck'}
        tokens: {type: string, description: Hash of the gateway's tokens.}
        candidates:
          type: [array, 'null']
          items: {type: string}
          description: The zone's schedulers, according to etcd.
        nodes: {type: [array, 'null'], items: {$ref: '#/components/schemas/NodeHealth'}}
        etcd: {type: [array, 'null'], items: {$ref: '#/components/schemas/EtcdHealth'}}
        streams: {type: [array, 'null'], items: {$ref: '#/components/schemas/StreamHealth'}}
        nats_embedded: {type: boolean}
        own_problems: {type: array, items: {$ref: '#/components/schemas/ZoneProblem'}}
        problems:
          type: object
          additionalProperties: {type: [array, 'null'], items: {$ref: '#/components/schemas/ZoneProblem'}}
          description: Those of other zones, by name.
        nats_remarks:
          type: object
          additionalProperties: {type: array, items: {$ref: '#/components/schemas/Remark'}}
          description: Damaged data and differing replicas of the embedded NATS servers, by machine.
        coordinators: {type: [array, 'null'], items: {$ref: '#/components/schemas/CoordinatorHealth'}}
        zones: {type: [array, 'null'], items: {$ref: '#/components/schemas/ZoneStatus'}}
        stalled_rollouts: {type: array, items: {type: string}, description: Functions whose rollout does not move.}
        unlinked:
          type: array
          items: {$ref: '#/components/schemas/ZoneStatus'}
          description: The zones of joined sites that have never reported.
        unisolated:
          $ref: '#/components/schemas/VersionList'
          description: Newest and published versions that run without isolation unintentionally.
        unisolated_on_request:
          $ref: '#/components/schemas/VersionList'
          description: Those deployed with the isolation `process`.
        shared_by_tenants:
          $ref: '#/components/schemas/VersionList'
          description: Those with AWS Lambda's `TenancyConfig`, which nodes reject.
        restrictions: {$ref: '#/components/schemas/RestrictionsHealth'}
        s3: {type: array, items: {$ref: '#/components/schemas/S3Health'}, maxItems: 1000}
        pending: {type: array, items: {$ref: '#/components/schemas/PendingFunction'}, maxItems: 1000}
        capacity:
          type: object
          required: [loop_busy, slots]
          properties:
            loop_busy: {type: number}
            slots: {type: integer}
            default_async_limit: {type: integer, description: '`async.max_running`, if it has its default.'}
        secrets: {$ref: '#/components/schemas/SecretsHealth'}
        sources: {$ref: '#/components/schemas/SourcesHealth'}
        access: {$ref: '#/components/schemas/AccessHealth'}
        errors:
          type: object
          additionalProperties: {type: string}
          description: Queries that failed, by field name; `link` is the link to the hub.
    HealthCheck:
      description: What a daemon reports about itself.
      type: object
      required: [version, ahead_ms]
      properties:
        version: {type: string, description: Its release.}
        ahead_ms: {type: integer, format: int64, description: How far its clock is ahead of the scheduler's.}
        remarks: {type: array, items: {$ref: '#/components/schemas/Remark'}}
        log_version: {type: integer, description: The newest version of the replicated log that a coordinator reads.}
        hub_keys: {type: array, items: {type: string}, description: Fingerprints of a coordinator's hub keys.}
        hub_key_error: {type: string, description: Why it cannot read their file.}
        credentials: {$ref: '#/components/schemas/Credentials'}
        limits_names: {type: boolean, description: A coordinator has names_per_function.}
        ephemeral: {type: boolean, description: The node is one of a pool.}
    ZoneProblem:
      description: A problem of a zone, or of one of its machines.
      allOf:
        - $ref: '#/components/schemas/Remark'
        - type: object
          properties:
            machine: {type: string}
    Remark:
      description: A problem that a daemon has found.
      type: object
      required: [problem, fix]
      properties:
        urgent: {type: boolean, description: 'Something fails already, or will within days.'}
        advice: {type: boolean, description: 'Nothing is wrong, but a setting would improve on a default.'}
        problem: {type: string}
        fix: {type: string}
    NodeHealth:
      description: A node in a health report.
      type: object
      required: [name, state, live, seen_ms_ago]
      properties:
        name: {type: string}
        state: {type: string}
        live: {type: boolean}
        seen_ms_ago: {type: number}
        slower: {type: number, description: Slowdown relative to equal nodes; 2.7 can mean more. Only for slow nodes.}
        slow_for_ms: {type: number, description: How long the node has been slow.}
        failing: {$ref: '#/components/schemas/Failing'}
        server: {$ref: '#/components/schemas/ModelServer'}
        accelerator: {type: string}
        restrictions: {$ref: '#/components/schemas/Restrictions'}
        gvisor: {type: boolean}
        checkup: {$ref: '#/components/schemas/HealthCheck'}
    RestrictionsHealth:
      description: What follows from the restrictions of a zone's nodes.
      type: object
      properties:
        forbidden: {type: array, items: {$ref: '#/components/schemas/ForbiddenVersion'}, maxItems: 1000}
    ForbiddenVersion:
      description: A newest or published version that no node of the zone allows.
      type: object
      required: [version, reason]
      properties:
        version: {type: string, description: '`TENANT/NAME:VERSION`.'}
        reason: {type: string}
        zones: {type: integer, description: The number of zones that it is pinned to.}
    EtcdHealth:
      description: An etcd server.
      type: object
      required: [endpoint]
      properties:
        endpoint: {type: string}
        error: {type: string}
    StreamHealth:
      description: A JetStream stream. The `want_` fields are the configured values.
      type: object
      required: [name, bytes, max_bytes, want_max_bytes, drops_oldest, replicas, want_replicas]
      properties:
        name: {type: string}
        error: {type: string}
        bytes: {type: integer, format: int64}
        max_bytes: {type: integer, format: int64}
        want_max_bytes: {type: integer, format: int64}
        drops_oldest: {type: boolean, description: 'When full, it deletes old data instead of rejecting new data.'}
        replicas: {type: integer}
        want_replicas: {type: integer}
        servers: {type: array, items: {type: string}, description: NATS servers with a replica.}
        offline: {type: array, items: {type: string}}
        behind: {type: array, items: {type: string}}
    CoordinatorHealth:
      description: A coordinator. Without `checkup`, it is down.
      type: object
      required: [name]
      properties:
        name: {type: string}
        checkup: {$ref: '#/components/schemas/HealthCheck'}
    AccessHealth:
      description: What tenants, tokens and issuers in the catalog depend on.
      type: object
      required: [used, hub_keys]
      properties:
        used: {type: boolean, description: The catalog has any.}
        hub_keys: {type: array, items: {type: string}, description: Fingerprints of the scheduler's hub keys.}
        hub_key_error: {type: string, description: Why it cannot read their file.}
        schedulers:
          type: array
          items: {$ref: '#/components/schemas/SchedulerReach'}
          description: Those of all zones that are `diverged`, or have `held`.
        risky_rules:
          type: object
          additionalProperties: {type: array, items: {type: string}}
          description: Rules that probably admit strangers, for up to 20 issuers by name.
    SourcesHealth:
      description: The sources of all tenants.
      type: object
      properties:
        defined: {type: array, items: {$ref: '#/components/schemas/SourcePlacement'}, maxItems: 1000}
        more: {type: integer, description: Sources that `defined` leaves out.}
        problems: {type: array, items: {$ref: '#/components/schemas/SourceProblem'}, maxItems: 100}
    SourcePlacement:
      description: A source of the catalog.
      type: object
      required: [name, zone, broker]
      properties:
        name: {type: string, description: TENANT/NAME.}
        zone: {type: string}
        broker: {type: string}
        has_broker: {type: boolean, description: This scheduler has the broker for the tenant.}
    SourceProblem:
      description: A problem of a source in this zone.
      type: object
      required: [name, state, problem]
      properties:
        name: {type: string, description: TENANT/NAME.}
        state: {type: string}
        problem: {type: string}
        spool_full: {type: boolean}
    SecretsHealth:
      description: Fingerprints of the keys for secrets.
      type: object
      required: [keys]
      properties:
        keys: {type: array, items: {type: string}, description: The scheduler's keys. The first one encrypts.}
        error: {type: string, description: Why its key file cannot be read.}
        stored: {type: object, additionalProperties: {type: integer}, description: Number of stored secrets by key.}
    S3Health:
      description: A newest or published version that has an S3 store.
      type: object
      required: [version, store, nodes, proxies]
      properties:
        version: {type: string, description: '`TENANT/NAME:VERSION`.'}
        store: {type: string}
        nodes: {type: integer, description: Live nodes of the zone that can run it.}
        proxies: {type: integer, description: Those of them that have a proxy for the store.}
    PendingFunction:
      description: A function whose code is being copied to the scheduler's edge site.
      type: object
      required: [function, version, bytes, copied_bytes, waited_ms]
      properties:
        function: {type: string, description: '`TENANT/NAME`.'}
        version: {type: integer}
        bytes: {type: integer, description: Size of the artifacts that the site lacked.}
        copied_bytes: {type: integer, description: Known only to the scheduler that copies them.}
        waited_ms: {type: integer}
        error: {type: string, description: Why the last attempt failed.}
    VersionList:
      description: Function versions as `TENANT/NAME:VERSION`.
      type: object
      required: [names]
      properties:
        names: {type: array, items: {type: string}, maxItems: 1000}
        more: {type: integer, description: Versions omitted.}
