package wire

// Ping asks another zone's leader for a Receipt, to measure the link.
type Ping struct {
	From string `msgpack:"f"` // the zone that gets the receipt
	ID   string `msgpack:"i"`
	// Padded asks for a receipt with Padding, which measures the downlink.
	Padded bool `msgpack:"p,omitempty"`
}

// PaddingBytes is the size of Receipt.Padding.
const PaddingBytes = 128 << 10

// Receipt confirms that the message of a forwarded call, or a Ping, has arrived. It does not say that the call was
// accepted, and a missing one does not say that it was not.
type Receipt struct {
	From string `msgpack:"f"` // the zone that has received it
	ID   string `msgpack:"i"`
	// ClockUs is the sender's time in Unix microseconds. Only differences count, so clocks need not agree.
	ClockUs int64 `msgpack:"cl"`
	// Padding is random, since links compress.
	Padding string `msgpack:"p,omitempty"`
}

// StreamUse tells a zone's leader that one of its gateways has moved a chunk to or from another zone.
type StreamUse struct {
	Zone    string  `msgpack:"z"`
	Push    bool    `msgpack:"u,omitempty"` // to that zone
	Bytes   int64   `msgpack:"b"`
	TookMs  float64 `msgpack:"t"`            // from the Pull to its reply
	Metered bool    `msgpack:"mt,omitempty"` // see Response
}
