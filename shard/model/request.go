package model

import "context"

// RequestKey is the key under which a context holds, as a string, the id of the user's request that
// is being served. A cluster hands it on to the nodes that work for the request.
type RequestKey struct{}

// MaxRequestID is the most bytes of a request's id.
const MaxRequestID = 128

// RequestOf returns the id of the request that ctx belongs to, or "".
func RequestOf(ctx context.Context) string {
	id, _ := ctx.Value(RequestKey{}).(string)
	return id
}
