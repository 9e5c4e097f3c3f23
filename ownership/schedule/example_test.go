package schedule_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/schedule"
)

// Every replica calls Run with the same job, and one of them runs each tick.
func ExampleRun() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	own, err := memory.New("replica-1") // A service uses cassandra.Open or kafka.Open.
	if err != nil {
		log.Fatal(err)
	}
	defer own.Close(context.WithoutCancel(ctx))

	err = schedule.Run(ctx, own, schedule.Job{
		Name:          "billing",
		Schedule:      schedule.Every(100 * time.Millisecond),
		ShutdownGrace: 10 * time.Second, // A run in progress may finish after ctx has ended.
		Run: func(ctx context.Context, t *ownership.Tenure, tick time.Time) error {
			// A failed or interrupted tick runs again, so use tick as the operation id of a fenced write.
			fmt.Println("running", t.Resource())
			stop() // This example shuts down after one tick.
			return nil
		},
	})
	if !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
	// Output: running billing
}
