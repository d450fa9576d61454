package gateway

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/httptext"
	"github.com/rubato-faas/rubato/internal/gateway/internal/s3hint"
)

// inputsOf splits X-Input into the keys of stored objects, and the S3 objects that are only hints. Their URLs are
// percent-decoded, since keys may have commas and other bytes that do not fit into the header.
func inputsOf(h http.Header) (keys []string, hints s3hint.List, err error) {
	header := strings.Join(h.Values("X-Input"), ",")
	if header == "" {
		return nil, nil, nil
	}
	if n := strings.Count(header, ",") + 1; n > api.MaxInputs {
		return nil, nil, fmt.Errorf("%w: header X-Input names %d objects: want at most %d",
			api.ErrInvalid, n, api.MaxInputs)
	}
	for name := range strings.SplitSeq(header, ",") {
		name = strings.TrimSpace(name)
		switch o, isS3 := s3hint.ParseURL(httptext.Unescape(name)); {
		case !isS3:
			keys = append(keys, name)
		case o.Bucket == "" || o.Key == "":
			return nil, nil, fmt.Errorf("%w: header X-Input %.80q: want s3://BUCKET/KEY", api.ErrInvalid, name)
		default:
			hints.Add(o)
		}
	}
	return keys, hints, nil
}

// addHints names the objects that a call will probably read, if the version that it runs has an S3 store. Call it when
// the idempotency and affinity keys are final, since they choose between the two versions of an alias.
func (s *Calls) addHints(inv *api.Invocation, newest *api.Function, h http.Header, query string, body []byte) {
	store := newest.S3
	if inv.Qualifier != "" {
		published := s.finder.Published(inv.FunctionID())
		called, _ := versionOf(newest, &published, inv.Qualifier, published.Draw(inv)) // the zone rejects an unknown version
		store = called.S3
	}
	if store == "" {
		return
	}
	_, found, _ := inputsOf(h) // ResolveInputs reports errors
	found.AddQuery(query)
	found.AddBody(body)
	for _, o := range found {
		inv.Hints = append(inv.Hints, api.Object{Key: api.S3Key(inv.Tenant, store, o.Bucket, o.Key), Bytes: o.Bytes})
	}
}
