package servertest

import (
	"net/http"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// event is one of a stream. Only those of /v1/responses and /v1/messages have a type.
type event = object

// output is a response in both forms. A stream is head, a token event for each token, and tail.
type output struct {
	whole      object
	head, tail []event
	token      event
}

// generate returns a completion in the protocol of a path. Its prompt counts as one token.
func (s *Server) generate(r *http.Request, req *request, tokens int) output {
	text, counts := strings.Repeat(Word, tokens), object{"input_tokens": 1, "output_tokens": tokens}
	switch r.URL.Path {
	case api.PathResponses:
		message := object{"type": "message", "role": "assistant", "content": []object{{"type": "output_text", "text": text}}}
		whole := object{"object": "response", "status": "completed", "output": []object{message}, "usage": counts}
		return output{
			whole: whole, token: event{"type": "response.output_text.delta", "delta": Word},
			head: []event{{"type": "response.created"}}, tail: []event{{"type": "response.completed", "response": whole}},
		}
	case api.PathMessages:
		return output{
			whole: object{"type": "message", "content": []object{{"type": "text", "text": text}}, "usage": counts},
			head: []event{
				{"type": "message_start", "message": object{"content": []object{}, "usage": object{"input_tokens": 1}}},
				{"type": "content_block_start", "index": 0, "content_block": object{"type": "text", "text": ""}},
			},
			token: event{"type": "content_block_delta", "index": 0, "delta": object{"type": "text_delta", "text": Word}},
			tail:  []event{{"type": "message_delta", "usage": object{"output_tokens": tokens}}, {"type": "message_stop"}},
		}
	}
	out := output{
		whole: s.completion(r, req, text, "length"), token: s.completion(r, req, Word, nil),
		tail: []event{s.completion(r, req, "", "length")},
	}
	s.locked(func() {
		if s.slots > 0 { // llama.cpp
			out.tail[0]["timings"] = object{"prompt_n": 1, "predicted_n": tokens}
		}
	})
	if out.whole["usage"] = usage(tokens); req.Options.IncludeUsage {
		out.tail = append(out.tail, event{"choices": []object{}, "usage": usage(tokens)})
	}
	return out
}

func usage(tokens int) object {
	return object{"prompt_tokens": 1, "completion_tokens": tokens, "total_tokens": tokens + 1}
}

// completion returns a whole response of OpenAI's completions, or a chunk of a stream.
func (s *Server) completion(r *http.Request, req *request, text string, finishReason any) object {
	choice, kind := object{"index": 0, "finish_reason": finishReason}, "chat.completion"
	switch message := (object{"role": "assistant", "content": text}); {
	case r.URL.Path == api.PathCompletions:
		choice["text"], kind = text, "text_completion"
	case req.Stream:
		choice["delta"], kind = message, "chat.completion.chunk"
	default:
		choice["message"] = message
	}
	return object{
		"id": "cmpl-1", "object": kind, "created": 1, "model": req.Model, "system_fingerprint": s.URL,
		"choices": []object{choice},
	}
}
