package wire

import (
	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// DecodeMsgpack also reads the retired key "s". Releases up to c1c5be32 send an epoch there, which is ignored, and
// 1a12ec2b sends Sums. Each fails on the other's type, so the key must never be sent.
func (h *Hello) DecodeMsgpack(dec *msgpack.Decoder) error {
	type Fields Hello // without this method
	var m struct {
		Fields  `msgpack:",inline"`
		Retired msgpack.RawMessage `msgpack:"s"`
	}
	if err := dec.Decode(&m); err != nil {
		return err
	}
	*h = Hello(m.Fields)
	h.Sums = h.Sums || len(m.Retired) == 1 && m.Retired[0] == msgpcode.True
	return nil
}
