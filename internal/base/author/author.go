// Package author carries the name of whoever asks for a change in a context, from the gateway that has authenticated
// the request to the code that proposes the change. The name is for the audit log, and grants nothing.
package author

import "context"

type key struct{}

// With returns a context whose changes have this author.
func With(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, key{}, name)
}

// Of returns the author of a context's changes, or "" if it is unknown.
func Of(ctx context.Context) string {
	name, _ := ctx.Value(key{}).(string)
	return name
}

type claimedKey struct{}

// Claimed is With for a name that nobody trusted has vouched for. The changes of such a context must not be signed.
func Claimed(ctx context.Context, name string) context.Context {
	return context.WithValue(With(ctx, name), claimedKey{}, true)
}

// IsClaimed reports whether the context comes from Claimed.
func IsClaimed(ctx context.Context) bool { return ctx.Value(claimedKey{}) != nil }
