/* Addresses that change, and a LAN on which a forger announces members at wrong addresses. */
#ifndef TESTS_SIM_CONTROLLERS_ADDRESSES_H
#define TESTS_SIM_CONTROLLERS_ADDRESSES_H

void addresses_enable_lan(void);       /* before machines_init */
void addresses_forge(void);            /* from now on */
void addresses_change(void);           /* one node or all lose power, and may swap addresses */
const char *addresses_converged(void); /* each Member has its machine's */

#endif
