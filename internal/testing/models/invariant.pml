/* The macros through which the tests control a model and read its results. */

/* RULE(Name) is true unless the scenario has switched that rule off. A model defines each Name as a different positive number. */
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define RULE(name) (WITHOUT != name)

/* INVARIANT declares a name for require. The variable stays 0. It only makes Spin print the name with a failed assertion. */
#define INVARIANT(name) hidden byte name
#define require(invariant, condition) assert(invariant || (condition))

/* goal prints its name when the search first executes it. A scenario can then demand that its model gets that far. */
#define goal(name) c_code { static int printed; if (!printed) { printed = 1; puts("reached " #name); } }
