// A runtime in C, with what the compilers of other languages add to it.
#include "server.c"

#if defined(TABLES)
// Code and tables without symbols of functions or unwind entries, as those of GHC.
__asm__(".text; Main_main_info: .fill 20000, 1, 0x90; ret");
#elif defined(NAMES)
__asm__(".text; .type fs.File.write, @function; fs.File.write: .fill 20000, 1, 0x90; ret; .size fs.File.write, 20001");
#elif defined(SOURCE)
__asm__(".file \"store.f90\"");
#endif
