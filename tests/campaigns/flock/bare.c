/* A loop that only receives datagrams. The cost of a member under a flood is compared with it. */

#include <stdint.h>
#include <sys/prctl.h>
#include <sys/socket.h>

/* Counts datagrams until the socket fails. The thread's name is needed to find its processor time. */
void receive_loop(int descriptor, volatile uint64_t *count) {
    char buffer[512];
    prctl(PR_SET_NAME, "bare-loop", 0, 0, 0);
    while (recv(descriptor, buffer, sizeof buffer, 0) >= 0)
        ++*count;
}
