package embedded_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/embedded"
)

// A device logs the values of its sensors, and reads them again.
func Example() {
	dir, err := os.MkdirTemp("", "sensors")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx := context.Background()

	db, err := embedded.Open(dir, &embedded.Options{Retention: 90 * 24 * time.Hour, MaxBytes: 50 << 20})
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()

	err = db.Write(ctx,
		embedded.Sample{Name: "temperature", Labels: embedded.Labels{"room": "kitchen"}, Value: 21.5},
		embedded.Sample{Name: "temperature", Labels: embedded.Labels{"room": "attic"}, Value: 28})
	if err != nil {
		log.Fatal(err)
	}

	hottest, err := db.Query(ctx, "topk(1, max_over_time(temperature[1d]))", time.Now())
	if err != nil {
		log.Fatal(err)
	}
	for _, s := range hottest {
		fmt.Println(s.Labels["room"], s.Value)
	}
	// Output: attic 28
}

func ExampleDB_Watch() {
	db, err := embedded.Open("./data", nil)
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()

	for update, err := range db.Watch(context.Background(), "avg(temperature)", time.Second) {
		if err != nil {
			log.Print(err)
			continue
		}
		fmt.Println(update.Time, update.Samples)
	}
}
