package gocqlv2

import (
	"context"
	"fmt"
	"strings"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"
)

// adaptObservers wraps the settings that only watch the session. An event is dropped if its node has no valid address.
func adaptObservers(from *v2.ClusterConfig, to *gocql.ClusterConfig) {
	to.Logger = logger{from.Logger}
	if from.ConnectObserver != nil {
		to.ConnectObserver = connectObserver{from.ConnectObserver}
	}
	if from.FrameHeaderObserver != nil {
		to.FrameHeaderObserver = frameObserver{from.FrameHeaderObserver}
	}
	if from.StreamObserver != nil {
		to.StreamObserver = streamObserver{from.StreamObserver}
	}
}

// logger passes gocql's messages on as warnings, because they have no level. Without a logger it is silent, as driver v2 is.
type logger struct{ to v2.StructuredLogger }

func (l logger) Print(v ...any)                 { l.warn(fmt.Sprint(v...)) }
func (l logger) Printf(format string, v ...any) { l.warn(fmt.Sprintf(format, v...)) }
func (l logger) Println(v ...any)               { l.warn(fmt.Sprintln(v...)) }

func (l logger) warn(message string) {
	if l.to != nil {
		l.to.Warning(strings.TrimSpace(message))
	}
}

type connectObserver struct{ observer v2.ConnectObserver }

func (o connectObserver) ObserveConnect(event gocql.ObservedConnect) {
	if host, err := convertHost(event.Host); err == nil {
		o.observer.ObserveConnect(v2.ObservedConnect{Host: host, Start: event.Start, End: event.End, Err: Error(event.Err)})
	}
}

type frameObserver struct{ observer v2.FrameHeaderObserver }

func (o frameObserver) ObserveFrameHeader(ctx context.Context, event gocql.ObservedFrameHeader) {
	host, err := convertHost(event.Host)
	if err != nil {
		return
	}
	header := v2.ObservedFrameHeader{Flags: event.Flags, Stream: event.Stream, Length: event.Length, Start: event.Start, End: event.End, Host: host}
	setByte(&header.Version, byte(event.Version))
	setByte(&header.Opcode, byte(event.Opcode))
	o.observer.ObserveFrameHeader(ctx, header)
}

// setByte sets a field whose type is unexported.
func setByte[T ~byte](field *T, b byte) { *field = T(b) }

type streamObserver struct{ observer v2.StreamObserver }

func (o streamObserver) StreamContext(ctx context.Context) gocql.StreamObserverContext {
	observer := o.observer.StreamContext(ctx)
	if observer == nil {
		return nil
	}
	return stream{observer}
}

type stream struct{ observer v2.StreamObserverContext }

func (s stream) StreamStarted(event gocql.ObservedStream) { report(event, s.observer.StreamStarted) }
func (s stream) StreamAbandoned(event gocql.ObservedStream) {
	report(event, s.observer.StreamAbandoned)
}
func (s stream) StreamFinished(event gocql.ObservedStream) { report(event, s.observer.StreamFinished) }

func report(event gocql.ObservedStream, to func(v2.ObservedStream)) {
	if host, err := convertHost(event.Host); err == nil {
		to(v2.ObservedStream{Host: host})
	}
}
