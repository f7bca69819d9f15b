/* For LD_PRELOAD: the oscillator of another machine. The OS clock stays right, as if NTP corrected it. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

#define SECOND_NS 1000000000LL

static int (*real_gettime)(clockid_t, struct timespec *);
static int64_t start_ns, uptime_ns;
/* The rate error is `ppm`. During the first `burst_ns` of the process, `burst_ppm` is added to it. */
static int64_t ppm, burst_ppm, burst_ns;

static int64_t raw_ns(void) {
    struct timespec now;
    real_gettime(CLOCK_MONOTONIC_RAW, &now);
    return now.tv_sec * SECOND_NS + now.tv_nsec;
}

__attribute__((constructor)) static void start(void) {
    real_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    start_ns = raw_ns();
    uptime_ns = atoll(getenv("OSCILLATOR_UPTIME_S")) * SECOND_NS;
    ppm = atoll(getenv("OSCILLATOR_PPM"));
    burst_ppm = atoll(getenv("OSCILLATOR_BURST_PPM"));
    burst_ns = atoll(getenv("OSCILLATOR_BURST_S")) * SECOND_NS;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    if (clock != CLOCK_MONOTONIC_RAW) {
        return real_gettime(clock, now);
    }
    int64_t elapsed_ns = raw_ns() - start_ns;
    int64_t in_burst_ns = elapsed_ns < burst_ns ? elapsed_ns : burst_ns;
    int64_t drift_ns = (elapsed_ns * ppm + in_burst_ns * burst_ppm) / 1000000;
    int64_t shown_ns = start_ns + uptime_ns + elapsed_ns + drift_ns;
    now->tv_sec = shown_ns / SECOND_NS;
    now->tv_nsec = shown_ns % SECOND_NS;
    return 0;
}
