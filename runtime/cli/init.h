/* init.h - what the program does as process 1 of a container. */
#ifndef HOLT_CLI_INIT_H
#define HOLT_CLI_INIT_H

/* In process 1, fork and return only in the child; the parent serves as init until the child ends. In any
 * other process, do nothing. Call it before the first thread or signal handler exists. */
void holt_cli_fork_init(void);

#endif /* HOLT_CLI_INIT_H */
