package attached

import "context"

// Refresh saves tests the wait for the next poll.
func (s *Server) Refresh(ctx context.Context) { s.refresh(ctx) }

// Unloading reports whether an unload is in progress.
func (s *Server) Unloading() bool { return s.unloading() }
