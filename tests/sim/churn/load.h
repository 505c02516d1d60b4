/* The owner's use of the cluster. Each round creates, uses and removes things with new names. */
#ifndef TESTS_SIM_CHURN_LOAD_H
#define TESTS_SIM_CHURN_LOAD_H

/* Blocks until their objects are gone, but for Events. Every other round has its own namespace. */
void load_play(int rounds);
void load_scrape(void); /* the metrics of deleted CRDs are dropped when they are read */

#endif
