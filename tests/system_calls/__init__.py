"""Fails each system call of host pages and flocks in turn, and checks that timestamps stay in order and processes heal.

Each trial has its own network and its own /dev/shm, and consists of these steps:

1. The scenario's processes start under strace, which fails the Nth call of one kind in each thread: once, or from then on.
2. strace detaches, which ends the fault. Each process must now work again, without a restart.
3. The machine "restarts" twice with its OS clock an hour back: from the host page as it is, and from what the disk had
   confirmed at the end of step 1.
"""

# pytest: slow
