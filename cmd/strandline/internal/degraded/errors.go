package degraded

import (
	"fmt"

	"github.com/strandline-db/strandline/shard/model"
)

// ErrNoQuorum is the reason for which Appender rejects a series.
var ErrNoQuorum = fmt.Errorf("%w: the shard of the series has no quorum; start the nodes that are down", model.ErrUnavailable)
