package prepare

import (
	"bytes"
	"errors"
	"strconv"
)

// A Spec is encoded as netstrings ("3:abc,"), one for each value, in the order of the fields. Both sides are the same
// build. It is not JSON, because this package cannot import reflect: see the package comment.

// Encode returns what the launcher reads from the node.
func (s *Spec) Encode() []byte {
	var c codec
	s.fields(&c)
	return c.out
}

func decode(text []byte) (*Spec, error) {
	s, c := new(Spec), codec{decoding: true, in: text}
	if s.fields(&c); c.failed || len(c.in) > 0 {
		return nil, errors.New("malformed specification")
	}
	return s, nil
}

func (s *Spec) fields(c *codec) {
	texts(c, &s.Root, &s.ImageDir, &s.ImageUser, &s.Path, &s.Dir, &s.SessionDir)
	for _, l := range []*[]string{&s.Image, &s.Volumes, &s.Args, &s.Env} {
		list(c, l, func(v *string) { texts(c, v) })
	}
	numbers(c, &s.User)
	numbers(c, &s.Tasks)
	mounts(c, &s.Mounts)
	list(c, &s.Filter, func(i *Instruction) {
		numbers(c, &i.Op)
		numbers(c, &i.Jt, &i.Jf)
		numbers(c, &i.K)
	})
	optional(c, &s.GVisor, func(g *GVisor) {
		texts(c, &g.ID, &g.InitDir)
		numbers(c, &g.MemoryMB)
		mounts(c, &g.Mounts)
		for _, l := range []*[]string{&g.Init, &g.Shared} {
			list(c, l, func(v *string) { texts(c, v) })
		}
	})
	optional(c, &s.Network, func(n *Network) {
		numbers(c, &n.Port, &n.Sockets)
		texts(c, &n.Routes)
		optional(c, &n.Proxy, func(p *Proxy) {
			numbers(c, &p.Port, &p.Backlog, &p.Mark)
			texts(c, &p.Rules)
		})
	})
}

func mounts(c *codec, l *[]Mount) {
	list(c, l, func(m *Mount) {
		texts(c, &m.From, &m.To)
		flags(c, &m.Link, &m.Write, &m.Unlisted)
	})
}

// codec either appends values to out, or sets them from in. So one list of fields serves both directions.
type codec struct {
	decoding, failed bool
	in, out          []byte
}

// next encodes text, or returns the next decoded one.
func (c *codec) next(text string) string {
	if !c.decoding {
		c.out = append(append(append(strconv.AppendInt(c.out, int64(len(text)), 10), ':'), text...), ',')
		return text
	}
	length, rest, _ := bytes.Cut(c.in, []byte(":"))
	n, err := strconv.Atoi(string(length))
	if err != nil || n < 0 || n >= len(rest) || rest[n] != ',' {
		c.failed = true
		return ""
	}
	c.in = rest[n+1:]
	return string(rest[:n])
}

func texts[T string | []byte](c *codec, values ...*T) {
	for _, v := range values {
		if text := c.next(string(*v)); c.decoding {
			*v = T(text)
		}
	}
}

func numbers[T int | uint8 | uint16 | uint32 | uint64](c *codec, values ...*T) {
	for _, v := range values {
		if text := c.next(strconv.FormatInt(int64(*v), 10)); c.decoding {
			n, err := strconv.ParseInt(text, 10, 64)
			*v, c.failed = T(n), c.failed || err != nil
		}
	}
}

func flags(c *codec, values ...*bool) {
	for _, v := range values {
		if text := c.next(strconv.FormatBool(*v)); c.decoding {
			*v = text == "true"
		}
	}
}

func list[T any](c *codec, l *[]T, element func(*T)) {
	n := len(*l)
	numbers(c, &n)
	for i := 0; i < n && !c.failed; i++ {
		if c.decoding {
			*l = append(*l, *new(T))
		}
		element(&(*l)[i])
	}
}

func optional[T any](c *codec, p **T, fields func(*T)) {
	present := *p != nil
	if flags(c, &present); !present {
		return
	}
	if c.decoding {
		*p = new(T)
	}
	fields(*p)
}
