package process

/*
#include <sys/prctl.h>

// This does what timers_linux.go does without cgo. Go can't reach all threads of a program with C,
// so the first thread sets the timer slack before it starts any other.
__attribute__((constructor)) static void relax_timers(void) { prctl(PR_SET_TIMERSLACK, 1000000UL); }
*/
import "C"
