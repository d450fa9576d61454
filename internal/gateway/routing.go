package gateway

import (
	"net/http"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/httpevent"
)

// checkRoutes rejects a request that the function's routes do not allow. An alias of two versions takes what both
// allow, so that the response does not depend on chance.
func (u *functionURLs) checkRoutes(r *http.Request, v *urlRequest) (err error) {
	if v.route, err = httpevent.Match(v.fn.Routes, r.Method, v.path); err != nil || v.qualifier == "" {
		return err
	}
	_, err = httpevent.Match(u.finder.drawn(&v.fn, v.qualifier, 0).Routes, r.Method, v.path)
	return err
}

// chooseEvent sets the format and the route of the event to those of the version that will run inv.
func (u *functionURLs) chooseEvent(r *http.Request, v *urlRequest, inv *api.Invocation) (err error) {
	f := &v.fn
	if v.qualifier != "" {
		published := u.finder.Published(f.ID())
		f = u.finder.drawn(f, v.qualifier, published.Draw(inv))
		v.route, err = httpevent.Match(f.Routes, r.Method, v.path)
	}
	v.rest = f.EventFormat == api.EventFormat1
	v.spellings = f.EventHeaders
	return err
}

// drawn returns the published version that a qualifier means for a draw, or else f.
func (c Finder) drawn(f *api.Function, qualifier string, draw int) *api.Function {
	known := c.Published(f.ID())
	if other, ok := versionOf(f, &known, qualifier, draw); ok {
		return &other
	}
	return f
}
