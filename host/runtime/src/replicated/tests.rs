mod network;

mod convergence;

mod durability;

mod assurances;

mod restarts;

mod faults;

mod size;
