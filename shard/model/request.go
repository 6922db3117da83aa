package model

import "context"

// RequestKey is the context key for the ID of the current client request, which is a string. A
// cluster propagates it to the other nodes that serve the request.
type RequestKey struct{}

// MaxRequestID is the maximum length of a request ID in bytes.
const MaxRequestID = 128

// RequestOf returns the id of the request that ctx belongs to, or "".
func RequestOf(ctx context.Context) string {
	id, _ := ctx.Value(RequestKey{}).(string)
	return id
}
