package demo

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// batchSteps is the maximum number of samples per series in a batch.
	batchSteps = 2000
	// requestSamples is the maximum number of samples per request.
	requestSamples = 50_000
	// writePatience is how long a failed request is retried.
	writePatience = time.Minute
)

// feed sends the samples of a shop with remote write 2.0, which has start timestamps. It is not safe for concurrent use.
type feed struct {
	shop   *shop
	sender *remotewrite.Sender
	batch  model.Batch
}

func newFeed(api *client.Client, s *shop) *feed {
	o := remotewrite.ClientOptions(api, api.URL+"/api/v1/write", writePatience)
	o.MaxSamples = requestSamples
	return &feed{shop: s, sender: remotewrite.NewSender(o)}
}

func (f *feed) sendMetadata(ctx context.Context) error {
	return f.send(ctx, &model.Batch{Metadata: metadata()})
}

// sendUntil sends all samples up to end that have not been sent yet.
func (f *feed) sendUntil(ctx context.Context, end time.Time) error {
	for f.shop.generate(&f.batch, end, batchSteps) {
		if err := f.send(ctx, &f.batch); err != nil {
			return err
		}
	}
	return nil
}

func (f *feed) send(ctx context.Context, b *model.Batch) error {
	result, err := f.sender.Send(ctx, b)
	if err != nil {
		return fmt.Errorf("writing the generated samples: %w", err)
	}
	if result.Reason != "" {
		return fmt.Errorf("the server rejected generated samples: %s", result.Reason)
	}
	return nil
}
