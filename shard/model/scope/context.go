package scope

import (
	"context"
	"errors"
)

// ErrMissing is the error of a read whose context has no scope, not even the unrestricted one.
var ErrMissing = errors.New("the context of a read has no scope; this is a bug: the caller must pass on the scope of its client, or use scope.Unrestricted")

// Key is the context key of a *Scope. A server sets it as a user value of a fasthttp.RequestCtx. A nil *Scope makes
// the context unrestricted, whereas a context without the key has no scope.
type Key struct{}

// Unrestricted returns a context that can read all series, for work that has no client. If ctx already has a scope, it
// keeps that. The caller must give the reason in a comment.
func Unrestricted(ctx context.Context) context.Context {
	if Check(ctx) == nil {
		return ctx
	}
	return context.WithValue(ctx, Key{}, (*Scope)(nil))
}

// With returns a context whose scope is that of ctx, narrowed by s. It can never widen a scope.
func With(ctx context.Context, s *Scope) context.Context {
	// A nil scope does not make the context unrestricted, because Of also returns nil for a context that has lost its scope.
	if s == nil {
		return ctx
	}
	return context.WithValue(ctx, Key{}, Of(ctx).Narrow(s))
}

// Inherit returns ctx, narrowed by the scope of another context. It is for work that has another lifetime than its
// request. If neither context has a scope, the result has none. It does not retain from.
func Inherit(ctx, from context.Context) context.Context {
	if Check(from) != nil {
		return ctx
	}
	if s := Of(from); s != nil {
		return With(ctx, s)
	}
	return Unrestricted(ctx)
}

// Check returns ErrMissing if a context has no scope. Code that returns series must call it before it relies on Of.
func Check(ctx context.Context) error {
	if _, ok := ctx.Value(Key{}).(*Scope); !ok {
		return ErrMissing
	}
	return nil
}

// Of returns the scope of a context. It returns nil if the context is unrestricted or has no scope; see Check.
func Of(ctx context.Context) *Scope {
	s, _ := ctx.Value(Key{}).(*Scope)
	return s
}
