<hazelcast xmlns="http://www.hazelcast.com/schema/config">
  <properties>
    <property name="hazelcast.phone.home.enabled">false</property>
    <property name="hazelcast.socket.bind.any">false</property>
    <property name="hazelcast.initial.min.cluster.size">{peers.count}</property>
    <property name="hazelcast.wait.seconds.before.join">1</property>
    <!-- By default it takes minutes to notice a partition, and to merge its sides. -->
    <property name="hazelcast.heartbeat.interval.seconds">1</property>
    <property name="hazelcast.max.no.heartbeat.seconds">3</property>
    <property name="hazelcast.merge.first.run.delay.seconds">3</property>
    <property name="hazelcast.merge.next.run.delay.seconds">3</property>
  </properties>
  <network>
    <port auto-increment="false">5701</port>
    <join>
      <multicast enabled="false"/>
      <tcp-ip enabled="true">{peers}</tcp-ip>
    </join>
    <interfaces enabled="true"><interface>{ip}</interface></interfaces>
  </network>
</hazelcast>
