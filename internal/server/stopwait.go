package server

import (
	"context"
	"time"
)

// stopPause is the time between two checks whether a node may stop.
const stopPause = 500 * time.Millisecond

// AwaitSafeStop serves on while a shard needs this node for its majority, up to a limit. It
// returns an error only if the instance fails meanwhile.
func (i *Server) AwaitSafeStop(limit time.Duration, tell func(waiting string)) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for told := ""; ctx.Err() == nil; {
		reason := i.Node.AskToStop(ctx)
		if reason == nil {
			break
		}
		if reason.Error() != told && ctx.Err() == nil {
			told = reason.Error()
			tell("other nodes before it stops: " + told)
		}
		pause, cancel := context.WithTimeout(ctx, stopPause)
		err := i.Wait(pause)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}
