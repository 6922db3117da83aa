package api

import (
	"context"
	"errors"
)

func (a *API) releaseObjects(ctx context.Context, _ *form) (*answer, error) {
	if a.opts.ReleaseObjects == nil {
		return nil, badData(errors.New("this server does not support an object store"))
	}
	v, err := a.opts.ReleaseObjects(ctx)
	if err != nil {
		return nil, err
	}
	return plain(v)
}
