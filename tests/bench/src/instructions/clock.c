// Preloaded into a host whose instructions are counted. Its monotonic clock moves only when it is read, so the same
// calls meet the same periodic work, however long valgrind and other processes make them take.

#include <stdatomic.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const long STEP_NS = 1000, SECOND_NS = 1000000000;
// Far ahead of the kernel's clock, which would otherwise end each wait for an absolute time at once.
static const long START_S = 1000000000;
static atomic_long passed_ns;

int clock_gettime(clockid_t clock, struct timespec *time) {
    if (clock != CLOCK_MONOTONIC) return syscall(SYS_clock_gettime, clock, time);
    long now_ns = passed_ns += STEP_NS;
    *time = (struct timespec){START_S + now_ns / SECOND_NS, now_ns % SECOND_NS};
    return 0;
}
