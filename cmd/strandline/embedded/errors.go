package embedded

import (
	"errors"

	"github.com/strandline-db/strandline/shard/model"
)

var (
	// ErrClosed is returned by the methods of a DB that is closed.
	ErrClosed = model.ErrClosed
	// ErrRejected means that Write has not stored some samples, for example because they are older than the retention.
	// It has stored all others. The error describes the rejected samples.
	ErrRejected = errors.New("samples were rejected")
)

var (
	errClusterDirectory = errors.New("the directory belongs to a cluster node; restore a backup of the cluster into another directory, and open that")
	errHistogram        = errors.New("the result has a native histogram; apply a function such as histogram_quantile or histogram_count to get a number")
)
