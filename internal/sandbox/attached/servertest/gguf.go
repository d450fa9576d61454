package servertest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
)

// Types of GGUF's metadata, as in the specification of the project ggml.
const (
	ggufUint32  uint32 = 4
	ggufInt32   uint32 = 5
	ggufFloat32 uint32 = 6
	ggufString  uint32 = 8
	ggufArray   uint32 = 9
)

// ggufFile builds a GGUF file whose tensors are float32. Their sizes must be multiples of the alignment.
type ggufFile struct {
	metadata, index, data bytes.Buffer
	keys, tensors         uint64
}

const ggufAlignment = 32

// put appends values in little-endian order, and strings with their lengths.
func put(b *bytes.Buffer, values ...any) {
	for _, v := range values {
		if s, ok := v.(string); ok {
			put(b, uint64(len(s)), []byte(s))
		} else if err := binary.Write(b, binary.LittleEndian, v); err != nil {
			panic(err) // a type without a fixed size
		}
	}
}

func (f *ggufFile) set(key string, kind uint32, value ...any) {
	f.keys++
	put(&f.metadata, key, kind)
	put(&f.metadata, value...)
}

func (f *ggufFile) tensor(name string, values []float32, shape ...uint64) {
	const typeFloat32 uint32 = 0
	f.tensors++
	put(&f.index, name+".weight", uint32(len(shape)), shape, typeFloat32, uint64(f.data.Len()))
	put(&f.data, values)
}

func (f *ggufFile) bytes() []byte {
	const version uint32 = 3
	var b bytes.Buffer
	put(&b, []byte("GGUF"), version, f.tensors, f.keys, f.metadata.Bytes(), f.index.Bytes())
	put(&b, make([]byte, (ggufAlignment-b.Len()%ggufAlignment)%ggufAlignment), f.data.Bytes())
	return b.Bytes()
}

// GGUF returns a Llama of 0.3 MB that Ollama and llama.cpp load. Its one block passes its input on, and its output
// gives all words the same score and all other tokens a far lower one. So it writes random words until max_tokens.
func GGUF(m Model) []byte {
	const width = 64
	var f ggufFile
	f.set("general.architecture", ggufString, "llama")
	f.set("general.name", ggufString, m.Name) // so that models do not share their weights
	for _, p := range []struct {
		key   string
		value uint32
	}{
		{"block_count", 1}, {"context_length", DefaultContext}, {"embedding_length", width}, {"feed_forward_length", width},
		{"attention.head_count", 1}, {"attention.head_count_kv", 1},
	} {
		f.set("llama."+p.key, ggufUint32, p.value)
	}
	f.set("llama.attention.layer_norm_rms_epsilon", ggufFloat32, float32(1e-6))
	if m.Embedding {
		const meanPooling uint32 = 1
		f.set("llama.pooling_type", ggufUint32, meanPooling)
	}
	others, words := f.vocabulary()
	tokens := uint64(others + words)
	filled := func(v float32, rows int) []float32 { return slices.Repeat([]float32{v}, rows*width) }
	f.tensor("token_embd", filled(1, others+words), width, tokens)
	f.tensor("output", append(filled(0, others), filled(1, words)...), width, tokens)
	for _, name := range []string{"output_norm", "blk.0.attn_norm", "blk.0.ffn_norm"} {
		f.tensor(name, filled(1, 1), width)
	}
	for _, name := range []string{"attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down"} {
		if !m.Broken || name != "ffn_down" {
			f.tensor("blk.0."+name, filled(0, width), width, width)
		}
	}
	return f.bytes()
}

// vocabulary adds a SentencePiece tokenizer. It returns how many tokens precede the words, and how many words follow.
func (f *ggufFile) vocabulary() (others, words int) {
	const normal, unknown, control, byteToken int32 = 1, 2, 3, 6
	tokens, kinds := []any{"<unk>", "<s>", "</s>"}, []int32{unknown, control, control}
	for b := range 256 {
		tokens, kinds = append(tokens, fmt.Sprintf("<0x%02X>", b)), append(kinds, byteToken)
	}
	others = len(tokens)
	for c := 'a'; c <= 'z'; c++ {
		tokens, kinds = append(tokens, "▁"+string(c)+"o"), append(kinds, normal)
	}
	n := uint64(len(tokens))
	f.set("tokenizer.ggml.model", ggufString, "llama")
	f.set("tokenizer.ggml.tokens", ggufArray, append([]any{ggufString, n}, tokens...)...)
	f.set("tokenizer.ggml.token_type", ggufArray, ggufInt32, n, kinds)
	f.set("tokenizer.ggml.scores", ggufArray, ggufFloat32, n, make([]float32, n))
	return others, len(tokens) - others
}
