package admission

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// runBulk lets clients run transactions of 100 keys for a while. It returns how many are done.
func runBulk(b *Bulk, clients int, length time.Duration, run func()) int {
	ctx, cancel := context.WithTimeout(context.Background(), length)
	defer cancel()
	counts := make(chan int)
	for range clients {
		go func() {
			n := 0
			for ; ctx.Err() == nil; n++ {
				end := b.Wait(ctx, 100, time.Minute)
				if end == nil {
					break
				}
				run()
				end(true)
			}
			counts <- n
		}()
	}
	done := 0
	for range clients {
		done += <-counts
	}
	return done
}

// A server that does 200 transactions a second stays busy, and those that began end in time.
func TestBulkFollowsTheServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, cpu, slowest := NewBulk(target), make(chan struct{}, 1), time.Duration(0)
		done := runBulk(b, 1000, 20*time.Second, func() {
			began := time.Now()
			cpu <- struct{}{}
			time.Sleep(5 * time.Millisecond)
			slowest = max(slowest, time.Since(began))
			<-cpu
		})
		if s, waiting := b.Stats(); done < 3900 || slowest > 3*target/2 || s.Live+waiting != 0 {
			t.Errorf("%d are done, the slowest in %v; %+v, %d wait", done, slowest, s, waiting)
		}
	})
}

// Long round trips alone hold nobody back.
func TestBulkGrowsOnSlowLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		done := runBulk(NewBulk(target), 200, 20*time.Second, func() { time.Sleep(target / 2) })
		if most := 200 * 80; done < most*9/10 {
			t.Errorf("%d of %d are done", done, most)
		}
	})
}

// Transactions with the least patience begin first. Those that hang make room after a while.
func TestBulkDoesNotWaitForHangingOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, began, order := NewBulk(target), time.Now(), make(chan int, 3)
		endHanging := b.Wait(t.Context(), BulkBounds.Default, 0)
		if b.Wait(t.Context(), 1, target) != nil {
			t.Fatal("admitted without room")
		}
		for i := range 3 {
			go func() {
				end := b.Wait(t.Context(), BulkBounds.Default, time.Duration(3-i)*time.Minute)
				order <- i
				end(true)
			}()
			synctest.Wait()
		}
		got := []int{<-order, <-order, <-order}
		if took := time.Since(began); took != 2*target || !slices.Equal(got, []int{2, 1, 0}) {
			t.Errorf("they began after %v, in the order %v", took, got)
		}
		endHanging(false)
		synctest.Wait()
		if s, _ := b.Stats(); s.Live != 0 || s.Refused != 1 {
			t.Errorf("at the end: %+v", s)
		}
	})
}

// Slow transactions no longer count, but only a few may begin in their place.
func TestSlowBulkTxnsLowerTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBulk(target)
		end := b.Wait(t.Context(), BulkBounds.Default, time.Hour)
		time.Sleep(3 * target)
		if s, _ := b.Stats(); s.Live != 0 || s.Limit != BulkBounds.Min {
			t.Errorf("%+v", s)
		}
		end(true)
	})
}
