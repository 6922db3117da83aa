package budget

import "context"

// implicitClient is the client of all reads whose callers have not begun one.
const implicitClient = "background"

// Ensure is called by storage before it reads, so that no read escapes the budget. If the caller of the storage has
// begun a read, Ensure returns ctx and nil. Otherwise it begins an implicit read, or a part of the implicit read of ctx,
// which must be closed.
func (b *Budget) Ensure(ctx context.Context) (context.Context, *Read) {
	if r := Of(ctx); b == nil || r != nil && !r.implicit {
		return ctx, nil
	}
	ctx, r := b.Hold(ctx, Request{Client: implicitClient, What: "series or labels"})
	r.implicit = true
	return ctx, r
}
