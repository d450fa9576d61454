package objectstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// NestedKeys returns the keys of the request's and the response's body. Messages name no keys, so neither side can make
// the other read or delete another object.
func NestedKeys(m *wire.NestedRequest) (request, response string) {
	key := BodyKey(m.Tenant, "nested-"+m.ID)
	return key + "/request", key + "/response"
}

// PutNested reads a body of a nested call, and stores it under key if it is too large for a message.
func PutNested(ctx context.Context, s Store, key string, r io.Reader) (wire.NestedBody, error) {
	start, err := io.ReadAll(io.LimitReader(r, api.InlineBytes+1))
	if err != nil || len(start) <= api.InlineBytes {
		return wire.NestedBody{Data: start}, err
	}
	_, err = s.Put(ctx, key, io.MultiReader(bytes.NewReader(start), r))
	return wire.NestedBody{Stored: true}, err
}

// OpenNested opens a body of PutNested. Close deletes it from the store.
func OpenNested(ctx context.Context, s Store, key string, b wire.NestedBody) (_ io.ReadCloser, size int64, _ error) {
	if !b.Stored {
		return io.NopCloser(bytes.NewReader(b.Data)), int64(len(b.Data)), nil
	}
	r, info, err := s.Get(ctx, key)
	if err != nil {
		return nil, 0, fmt.Errorf("%w: stored body: %s", api.ErrUnavailable, err.Error())
	}
	return deleteOnClose{r, func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wire.NestedTimeout)
		defer cancel()
		return s.Delete(ctx, key)
	}}, info.Bytes, nil
}

type deleteOnClose struct {
	io.ReadCloser
	remove func() error
}

func (d deleteOnClose) Close() error { return errors.Join(d.ReadCloser.Close(), d.remove()) }
