// Package sitestore is the object store of one site, which can lose its link to the other sites. The hub is a site,
// too.
//
//   - An input belongs to the site where it was put. "SITE:KEY" names it at another site. A plain "KEY" means this site,
//     and then the hub.
//   - Artifacts of functions live at the hub. A site copies them when it writes or reads them, and keeps the copies.
//     So they cross the link only once.
//   - Parts of predictors are written to both, so that a site without a link can still use its own.
//   - The records of "rubato apply" are inputs that are also written to the hub, so that a rollback finds them while
//     their site is down.
package sitestore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// Store is the store of a site. Page and Each list only its local objects.
type Store struct {
	objectstore.Store
	site string
	open objectstore.Opener
}

var _ objectstore.Store = (*Store)(nil)

// New makes the store of a site (api.HubName for the hub) from what the site itself stores. open is
// called for each use.
func New(site string, own objectstore.Store, open objectstore.Opener) *Store {
	return &Store{own, site, open}
}

func isPredictor(key string) bool { return strings.HasPrefix(key, objectstore.PredictorKey("")) }

// atHub reports whether an object lives at the hub, and this is another site.
func (s *Store) atHub(key string) bool {
	return s.site != api.HubName && (objectstore.IsArtifact(key) || isPredictor(key))
}

// mirrored reports whether the hub has a copy of an input of this site.
func (s *Store) mirrored(key string) bool {
	return s.site != api.HubName && objectstore.IsApplyRecord(key)
}

// Put implements objectstore.Store.
func (s *Store) Put(ctx context.Context, key string, r io.Reader) (objectstore.Info, error) {
	if !s.atHub(key) {
		return s.Store.Put(ctx, key, r)
	}
	info, err := s.Create(ctx, key, r) // these are content-addressed
	if errors.Is(err, api.ErrExists) {
		err = nil
	}
	return info, err
}

// Create implements objectstore.Store.
func (s *Store) Create(ctx context.Context, key string, r io.Reader) (objectstore.Info, error) {
	if s.atHub(key) && objectstore.IsArtifact(key) {
		hub, err := s.open(ctx, api.HubName)
		if err != nil {
			return objectstore.Info{}, fmt.Errorf("%w: this site has no link to the hub, which keeps all functions: %w",
				api.ErrUnavailable, err)
		}
		return s.createAtBoth(ctx, hub, key, r)
	}
	info, err := s.Store.Create(ctx, key, r)
	stored := err == nil || errors.Is(err, api.ErrExists)
	if !stored || !s.atHub(key) && !s.mirrored(key) {
		return info, err
	}
	// Without the copy, the hub ignores a predictor's part until it is offered again, and a rollback needs this site.
	if hub, herr := s.open(ctx, api.HubName); herr == nil {
		_ = Copy(ctx, s.Store, hub, key, key)
	}
	return info, err
}

// createAtBoth creates an object at the hub, and keeps a copy if that succeeds. A copy that fails is fetched later.
func (s *Store) createAtBoth(ctx context.Context, hub objectstore.Store, key string,
	r io.Reader) (objectstore.Info, error) {
	copied, tee := io.Pipe()
	var copying sync.WaitGroup
	defer copying.Wait()
	copying.Go(func() {
		_, _ = s.Store.Create(ctx, key, copied)
		_, _ = io.Copy(io.Discard, copied)
	})
	info, err := hub.Create(ctx, key, io.TeeReader(r, tee))
	tee.CloseWithError(err)
	return info, err
}

// Get implements objectstore.Store. The key in Info names the site if the object is at another one.
func (s *Store) Get(ctx context.Context, key string) (body io.ReadCloser, info objectstore.Info, err error) {
	if s.atHub(key) {
		if err := s.copyFromHub(ctx, key, nil); err != nil {
			return nil, info, err
		}
		return s.Store.Get(ctx, key)
	}
	err = s.find(ctx, key, func(in objectstore.Store, key string) error {
		body, info, err = in.Get(ctx, key)
		return err
	}, &info)
	return body, info, err
}

// Stat implements objectstore.Store. The key in Info names the site if the object is at another one. Artifacts are
// looked up at the hub, because a function can only be deployed if its artifact is there.
func (s *Store) Stat(ctx context.Context, key string) (info objectstore.Info, err error) {
	if s.atHub(key) && objectstore.IsArtifact(key) {
		hub, err := s.open(ctx, api.HubName)
		if err != nil {
			return info, missing(err)
		}
		return hub.Stat(ctx, key)
	}
	err = s.find(ctx, key, func(in objectstore.Store, key string) error {
		info, err = in.Stat(ctx, key)
		return err
	}, &info)
	return info, err
}

// find calls read for the store that has an object: this one, or that of another site. read sets info.
func (s *Store) find(ctx context.Context, key string, read func(in objectstore.Store, key string) error,
	info *objectstore.Info) error {
	site, remoteKey := objectstore.SplitPlace(key)
	if site == "" || site == s.site {
		err := read(s.Store, remoteKey)
		if site != "" || s.site == api.HubName || !errors.Is(err, api.ErrNotFound) {
			return err
		}
		site = api.HubName
	}
	other, err := s.open(ctx, site)
	if err == nil {
		err = read(other, remoteKey)
	}
	info.Key = objectstore.AtPlace(site, remoteKey)
	if site == api.HubName {
		return missing(err)
	}
	if unreachable(err) {
		return fmt.Errorf("%w: site %s does not respond, or does not exist", api.ErrUnavailable, site)
	}
	return err
}

// Delete implements objectstore.Store. Only the site that has an input can delete it.
func (s *Store) Delete(ctx context.Context, key string) error {
	site, remoteKey := objectstore.SplitPlace(key)
	if site != "" && site != s.site {
		return fmt.Errorf("%w: an object of site %s can only be deleted there", api.ErrInvalid, site)
	}
	if s.mirrored(remoteKey) { // first, so that a retry finds both
		if err := s.deleteCopy(ctx, remoteKey); err != nil {
			return err
		}
	}
	return s.Store.Delete(ctx, remoteKey)
}

// deleteCopy deletes an object at the hub. A joined site has no copies there.
func (s *Store) deleteCopy(ctx context.Context, key string) error {
	hub, err := s.open(ctx, api.HubName)
	if err == nil {
		err = hub.Delete(ctx, key)
	}
	if err != nil && !errors.Is(err, api.ErrConfined) {
		return fmt.Errorf("delete the copy at the hub: %w", err)
	}
	return nil
}

// copyFromHub makes sure that an artifact or a part of a predictor is here. Unless report is nil, it is that of Fetch.
func (s *Store) copyFromHub(ctx context.Context, key string, report func(copied int64, err error)) error {
	if _, err := s.Store.Stat(ctx, key); !errors.Is(err, api.ErrNotFound) {
		return err
	}
	hub, err := s.open(ctx, api.HubName)
	if err != nil {
		return missing(err)
	}
	if report != nil {
		hub = resumingStore{hub, report}
	}
	return Copy(ctx, hub, s.Store, key, key)
}

// missing reports that an object is not here, and may be at the hub.
func missing(err error) error {
	if unreachable(err) {
		return fmt.Errorf("%w: it is not at this site, and the hub does not respond", api.ErrUnavailable)
	}
	return err
}

// unreachable reports whether another site did not reply.
func unreachable(err error) bool {
	return errors.Is(err, api.ErrUnavailable) || errors.Is(err, api.ErrDeadline)
}

// Copy copies an object to the key as, unless that exists already.
func Copy(ctx context.Context, from, to objectstore.Store, key, as string) error {
	if _, err := to.Stat(ctx, as); !errors.Is(err, api.ErrNotFound) {
		return err
	}
	body, _, err := from.Get(ctx, key)
	if err != nil {
		return err
	}
	defer body.Close()
	if _, err := to.Create(ctx, as, body); err != nil && !errors.Is(err, api.ErrExists) {
		return err
	}
	return nil
}
