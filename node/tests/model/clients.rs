//! The clients of a register, and the linearizability of what they have seen.

use stateright::semantics::register::{Register, RegisterOp, RegisterRet};
use stateright::semantics::{ConsistencyTester, LinearizabilityTester};

/// An operation of a client. The register is 0 before the first write.
pub(crate) type Operation = RegisterOp<u8>;

#[derive(Clone, Debug, PartialEq, Hash)]
pub(crate) struct Clients {
    /// The number of invoked operations of each client.
    pub(crate) invoked: Vec<usize>,
    /// The number of those that are complete.
    pub(crate) completed: Vec<usize>,
    register: LinearizabilityTester<usize, Register<u8>>,
    pub(crate) is_linearizable: bool,
}

impl Clients {
    pub(crate) fn new(count: usize) -> Self {
        let register = LinearizabilityTester::new(Register(0));
        Self { invoked: vec![0; count], completed: vec![0; count], register, is_linearizable: true }
    }

    /// The clients after a request has reached a leader.
    pub(crate) fn invoke(&self, client: usize, operation: Operation) -> Self {
        let mut next = self.clone();
        next.invoked[client] += 1;
        next.register.on_invoke(client, operation).expect("a client has one operation at a time");
        next
    }

    /// The clients after a response.
    pub(crate) fn complete(&self, client: usize, result: RegisterRet<u8>) -> Self {
        let mut next = self.clone();
        next.completed[client] += 1;
        next.register.on_return(client, result).expect("only invoked operations return");
        next.is_linearizable &= next.register.is_consistent();
        next
    }
}
